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
		Use: "install", Short: "Install the timer that runs the site's schedules", Args: checked(cobra.NoArgs),
		Long: long(`Runs "pxrun schedule check", then installs and starts a hardened systemd service and timer for the site. This needs
root. Without systemd, or with --cron, the command prints a line for the user's crontab instead.

You can repeat this command even during a run, and omitted settings keep their values. An edit of the site needs no new
installation.`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			o.cron = o.cron || !o.print && !service.HasSystemd()
			return a.installService(ctx, run.request(a), o)
		},
	}
	o.flags(cmd.Flags())
	cmd.Flags().BoolVar(&o.print, "print", false, "print the systemd units (or the crontab line, with --cron) without checking or installing anything")
	cmd.Flags().BoolVar(&o.noCheck, "no-check", false, "install without running pxrun schedule check first")
	cmd.Flags().UintVar(&o.maxRuns, "max-runs", 0, "maximum `NUMBER` of schedules that this machine runs in parallel")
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
		(&view{app: a}).Info(fmt.Sprintf("Installed and started %s. The schedules run as %s.\nTo see their output: journalctl -u %s", s.Timer().Name, s.User.Name, s.Name))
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
		Long: long(`Stops the site's timer and removes its systemd units. The state folder and your drop-in files are kept. If a run is in
progress, the command only stops the timer and exits with an error.`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, found, err := a.installedService(run.request(a))
			switch {
			case err != nil:
				return err
			case !found:
				a.note("this site has no systemd service here. If you use cron, remove the site's line with: crontab -e")
				for _, other := range service.Installed() {
					a.note("a service is installed for " + list(other.Files))
				}
			case os.Geteuid() != 0:
				return invalid("removing a systemd service needs root: use sudo")
			default:
				if err := service.Uninstall(cmd.Context(), s); err != nil {
					return err
				}
				(&view{app: a}).Info("Removed " + s.Name + ". Its run history is kept in " + s.StateDir + ".")
			}
			if a.global.json {
				return report.WriteObject(a.Out, serviceObject{Type: "service", User: s.User.Name})
			}
			return nil
		},
	}
}
