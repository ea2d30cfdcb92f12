package cli

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/app/service"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/pflag"
)

// serviceOptions are the flags that describe the service of a site.
type serviceOptions struct {
	user, envFile          string
	credentials, encrypted []string
	maxRuns                uint
	cron                   bool
}

func (o *serviceOptions) flags(f *pflag.FlagSet) {
	f.StringVar(&o.user, "user", "", "the `USER` who runs the schedules (default: your own user, even with sudo)")
	f.StringArrayVar(&o.credentials, "credential", nil, "a systemd credential, `NAME=FILE`; NAME is ssh-key, age-identity or secret.NAME; can be repeated")
	f.StringArrayVar(&o.encrypted, "encrypted-credential", nil, "like --credential `NAME=FILE`, for a file that was created with systemd-creds encrypt")
	f.StringVar(&o.envFile, "env-file", "", "a `FILE` with environment variables for the service")
	f.BoolVar(&o.cron, "cron", false, "use cron even if this machine has systemd")
}

// installedService finds the service of a site. Without one, it returns one that has only a name and files.
func (a *app) installedService(site controller.Request) (s service.Spec, found bool, err error) {
	if a.Spawn == nil || a.practice != nil {
		return s, false, invalid("%s does not work inside a test", a.command)
	}
	files, err := controller.Absolute(site.Paths())
	if err != nil {
		return s, false, err
	}
	for _, s := range service.Installed() {
		if s.Lab == site.Lab && s.SameSite(files) {
			return s, true, nil
		}
	}
	s = service.Spec{Name: service.Name(files), Files: files, Lab: site.Lab}
	if site.Lab {
		s.Name += "-lab"
	}
	return s, false, nil
}

// serviceSpec is the installed service of a site, or a new one, with the flags on top.
func (a *app) serviceSpec(ctx context.Context, site controller.Request, o serviceOptions) (service.Spec, error) {
	s, _, err := a.installedService(site)
	if err != nil {
		return s, err
	}
	if s.Program == "" {
		if s.Program, err = programPath(); err != nil {
			return s, err
		}
	}
	if err := errors.Join(a.setServiceUser(ctx, &s, o.user), a.setServiceVars(ctx, &s, site), o.setCredentials(&s)); err != nil {
		return s, invalid("%w", err)
	}
	s.MaxRuns = cmp.Or(o.maxRuns, s.MaxRuns)
	if err := s.Validate(); err != nil {
		return s, invalid("%w", err)
	}
	return s, nil
}

// setServiceUser sets the user, and the state folder in which that user's own commands look.
func (a *app) setServiceUser(ctx context.Context, s *service.Spec, name string) error {
	user, err := service.Lookup(ctx, cmp.Or(name, s.User.Name, a.person()))
	if err != nil {
		return err
	}
	me, _ := service.Current(ctx) // without one, the user is somebody else
	switch {
	case a.global.stateDir != "", s.StateDir == "" && (user == me || a.Env("PXRUN_STATE_DIR") != ""):
		s.StateDir, err = a.stateDir()
	case s.StateDir == "", s.StateDir == s.User.StateDir():
		s.StateDir = user.StateDir()
	}
	s.User = user
	return err
}

func (a *app) setServiceVars(ctx context.Context, s *service.Spec, site controller.Request) (err error) {
	if len(site.VarFiles) > 0 {
		s.VarFiles, err = controller.Absolute(site.VarFiles)
	}
	if err != nil || len(site.Vars) == 0 {
		return err
	}
	doc, _, err := a.controller(networkOptions{}).Read(ctx, site, false) // its problems may not be the service's
	if err != nil {
		return err
	}
	for _, text := range site.Vars {
		name, _, _ := strings.Cut(text, "=")
		if !slices.ContainsFunc(doc.Variables, func(v *runbooks.Variable) bool { return v.Name == strings.TrimSpace(name) && !v.Sensitive }) {
			return invalid("variable %q is sensitive or not declared. Its value must not be on the timer's command line, which all users can read: use --var-file", name)
		}
	}
	s.Vars = site.Vars
	return nil
}

func (o serviceOptions) setCredentials(s *service.Spec) (err error) {
	if s.Credentials == nil {
		s.Credentials = map[string]service.Credential{}
	}
	for i, text := range slices.Concat(o.credentials, o.encrypted) {
		name, file, _ := strings.Cut(text, "=")
		if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) { // not quoted: it may be the secret itself
			return errors.New("the credential file does not exist: use NAME=FILE, such as ssh-key=/etc/pxrun/id_ed25519")
		}
		if file, err = filepath.Abs(file); err != nil {
			return err
		}
		s.Credentials[name] = service.Credential{File: file, Encrypted: i >= len(o.credentials)}
	}
	if o.envFile != "" {
		s.EnvFile, err = filepath.Abs(o.envFile)
	}
	if o.cron && (len(s.Credentials) > 0 || s.EnvFile != "") {
		return errors.New("credentials and --env-file need systemd: with cron, use files that only the user can read")
	}
	return err
}

// notInstalled names the enabled schedules that nothing on this machine ticks for.
func (a *app) notInstalled(ctx context.Context, doc *runbooks.Document) (names []string) {
	if len(doc.Schedules) == 0 || a.practice != nil {
		return nil
	}
	services := slices.DeleteFunc(service.Installed(), func(s service.Spec) bool { return s.Lab })
	ticked := func(name string) bool {
		file, err := filepath.Abs(name)
		if own := lists.Filter(services, func(s service.Spec) bool { return s.Reads(file) }); len(own) > 0 {
			return slices.ContainsFunc(own, func(s service.Spec) bool { return service.Ticking(ctx, s) })
		}
		state, failed := a.stateDir()
		return err == nil && failed == nil && scheduler.Ticked(state, file, a.Now())
	}
	known := map[string]bool{}
	for _, s := range doc.Schedules {
		if _, ok := known[s.Range.Filename]; !ok {
			known[s.Range.Filename] = ticked(s.Range.Filename)
		}
		if s.Enabled && !known[s.Range.Filename] {
			names = append(names, s.Name)
		}
	}
	return names
}
