package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/app/service"
)

func (i Installation) checkServices(ctx context.Context) (all []Finding) {
	for _, s := range service.Installed() {
		all = append(all, i.checkService(s, service.Ticking(ctx, s), service.LastTickFailed(ctx, s)))
	}
	if len(all) == 0 {
		return []Finding{ok("services", "none installed; to install a service for a site, run pxrun schedule install")}
	}
	return all
}

func (i Installation) checkService(s service.Spec, ticking, tickFailed bool) Finding {
	subject, site := "service of "+strings.Join(s.Files, ", "), ""
	for _, file := range s.Files {
		site += " -i " + shellescape.Quote(file)
	}
	if s.Lab {
		site += " --lab"
	}
	install := "sudo " + shellescape.Quote(i.Program) + " schedule install" + site
	needed := slices.Concat(s.Files, s.VarFiles, []string{s.EnvFile})
	for _, c := range s.Credentials {
		needed = append(needed, c.File)
	}
	gone := slices.DeleteFunc(needed, func(file string) bool { return !missing(file) })
	slices.Sort(gone)
	switch {
	case len(gone) > 0:
		return failure(subject, "missing: "+strings.Join(gone, ", "), "restore the missing files, or run: sudo pxrun schedule uninstall"+site)
	case missing(s.Program):
		return failure(subject, "its program "+s.Program+" is missing", install)
	case !ticking:
		return warning(subject, "the service's timer is not active, so no schedule runs", install)
	case tickFailed:
		return failure(subject, "its last tick failed", "see journalctl -u "+s.Name)
	case !sameFile(s.Program, i.Program):
		return warning(subject, "the service runs another copy of pxrun, "+s.Program, install)
	}
	return ok(subject, s.Timer().Name+" is active for user "+s.User.Name)
}

// missing is false for a file that this user may not look at: the service may.
func missing(file string) bool {
	_, err := os.Stat(file)
	return file != "" && errors.Is(err, fs.ErrNotExist)
}
