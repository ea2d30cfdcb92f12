package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/service"
	"github.com/spf13/cobra"
)

type installOptions struct {
	serviceOptions
	print, noCheck bool
}

// serviceObject is the result of install and uninstall in the JSON form.
type serviceObject struct {
	Type      string         `json:"type"`
	User      string         `json:"user"`
	Installed bool           `json:"installed"`
	Units     []service.Unit `json:"units,omitempty"`
	Cron      string         `json:"cron,omitempty"`
}

func newScheduleInstallCommand(a *app, run *runOptions) *cobra.Command {
	var o installOptions
	cmd := &cobra.Command{
		Use: "install", Short: "Let this machine run the site's schedules", Args: checked(cobra.NoArgs),
		Long: long(`Runs "pxrun schedule check", then installs a hardened systemd service and a timer for the site, and starts the timer. This needs root.
Without systemd, or with --cron, it prints the line for the user's crontab.

It can be repeated, also during a run, and keeps the settings that are not given again. Edits to the site need no new install.`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			o.cron = o.cron || !o.print && !service.HasSystemd()
			return a.installService(ctx, run.request(a), o)
		},
	}
	o.flags(cmd.Flags())
	cmd.Flags().BoolVar(&o.print, "print", false, "only print the units, or with --cron the line; check and install nothing")
	cmd.Flags().BoolVar(&o.noCheck, "no-check", false, "install without the check")
	cmd.Flags().UintVar(&o.maxRuns, "max-runs", 0, "as for tick: the `NUMBER` of schedules that this machine works on at once")
	return cmd
}

func (a *app) installService(ctx context.Context, site controller.Request, o installOptions) error {
	s, err := a.serviceSpec(ctx, site, o.serviceOptions)
	if err != nil {
		return err
	}
	if s.Program, err = programPath(); err != nil {
		return err
	}
	if s.Files, err = controller.Absolute(site.Paths()); err != nil {
		return err
	}
	if err := s.Validate(); err != nil {
		return invalid("%w", err)
	}
	if !o.cron && !o.print && os.Geteuid() != 0 {
		return invalid("installing a systemd service needs root: use sudo, or --cron")
	}
	if !o.print && !o.noCheck {
		out := a.Out
		if o.cron && !a.global.json {
			out = a.Err // the line can be piped to crontab
		}
		code, err := a.checkService(ctx, s, o.cron, out)
		if err != nil {
			return err
		}
		if code != exitOK {
			return controller.Fail(code, fmt.Errorf("nothing was installed: the check failed for user %s\nOverride: --no-check", s.User.Name))
		}
	}
	result := serviceObject{Type: "service", User: s.User.Name, Units: []service.Unit{s.Service(), s.Timer()}}
	var text string
	switch {
	case o.cron:
		result.Units, result.Cron, text = nil, s.CronLine(), s.CronLine()+"\n"
		a.note("nothing runs until you add this line with: crontab -u " + s.User.Name + " -e")
	case o.print:
		for _, u := range result.Units {
			text += "# " + filepath.Join(service.UnitDir, u.Name) + "\n" + u.Text + "\n"
		}
	default:
		if err := service.Install(ctx, s); err != nil {
			return err
		}
		result.Installed = true
		(&view{app: a}).Info(fmt.Sprintf("Installed and started %s. The schedules run as %s.\nTheir output: journalctl -u %s", s.Timer().Name, s.User.Name, s.Name))
	}
	if a.global.json {
		return report.WriteObject(a.Out, result)
	}
	_, err = fmt.Fprint(a.Out, text)
	return err
}

func newScheduleUninstallCommand(a *app, run *runOptions) *cobra.Command {
	return &cobra.Command{
		Use: "uninstall", Short: "Remove the site's service and timer", Args: checked(cobra.NoArgs),
		Long: long(`Stops the site's timer and removes its units. The state folder and your drop-ins stay. During a run it only stops the timer, and fails.`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, found, err := a.installedService(run.request(a))
			switch {
			case err != nil:
				return err
			case !found:
				a.note("this site has no systemd service here; remove a cron line with: crontab -e")
				for _, other := range service.Installed() {
					a.note("there is one for " + list(other.Files))
				}
			case os.Geteuid() != 0:
				return invalid("removing a systemd service needs root: use sudo")
			default:
				if err := service.Uninstall(cmd.Context(), s); err != nil {
					return err
				}
				(&view{app: a}).Info("Removed " + s.Name + ". Its runs stay in " + s.StateDir + ".")
			}
			if a.global.json {
				return report.WriteObject(a.Out, serviceObject{Type: "service", User: s.User.Name})
			}
			return nil
		},
	}
}
