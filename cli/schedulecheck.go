package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/app/service"
	"github.com/spf13/cobra"
)

func newScheduleCheckCommand(a *app, run *runOptions) *cobra.Command {
	var o serviceOptions
	var here bool
	cmd := &cobra.Command{
		Use: "check", Short: "Check that the schedules can run unattended", Args: checked(cobra.NoArgs),
		Long: long(`Reads the files and secrets, logs in to the hosts, tests the stored state on this machine and on the clusters, and plans
each enabled schedule. Nothing is applied, and no notification is sent.

Even if no update is pending, the check warns if pxrun would refuse an update that needs a reboot, and tests each gate
and hook on its nodes. An error in a script fails the check, and a closed gate is a warning. The test of a hook stops
before its first change. Gates and hooks that could not be tested completely are listed as skipped, with the reason.

The check runs without your terminal, SSH agent and environment: in a copy of the site's systemd service, which needs
root, or in the environment of a cron job. To test other settings, use the flags of "pxrun schedule install".`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			if here {
				return a.checkHere(ctx, run)
			}
			if o.cron = o.cron || !service.HasSystemd(); !o.cron && os.Geteuid() != 0 {
				return invalid("checking a systemd service needs root: use sudo, or --cron")
			}
			s, err := a.serviceSpec(ctx, run.request(a), o)
			if err != nil {
				return err
			}
			code, err := a.checkService(ctx, s, o.cron, a.Out)
			if err != nil {
				return err
			}
			if !o.cron && !service.Ticking(ctx, s) {
				a.note("the site's timer is not running. To start it: pxrun schedule install" + a.controller(run.network).Hint(run.request(a)))
			}
			return exitWith(code)
		},
	}
	o.flags(cmd.Flags())
	cmd.Flags().BoolVar(&here, "here", false, "check with the current SSH agent and environment; use this if you have set up your own timer")
	for _, flag := range []string{"user", "credential", "encrypted-credential", "env-file", "cron"} {
		cmd.MarkFlagsMutuallyExclusive("here", flag)
	}
	return cmd
}

// checkService runs the check where the ticks will run, and returns its exit code.
func (a *app) checkService(ctx context.Context, s service.Spec, cron bool, out io.Writer) (int, error) {
	run, where, words := service.RunInSandbox, "the sandbox of the service", []string{"check", "--here"}
	if cron {
		run, where = service.RunAsCron, "the environment of cron"
	}
	if a.global.json {
		words = append(words, "--json")
	} else {
		_, _ = fmt.Fprintf(out, "Checking as user %s, in %s.\n", s.User.Name, where)
	}
	for _, entry := range a.Environ {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "PXRUN_VAR_") {
			a.note("scheduled runs cannot read your environment variable " + name + ": use --var-file")
		}
	}
	code, err := run(ctx, s, words, out, a.Err)
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	return code, err
}

// findingObject is a result of the check in the JSON form.
type findingObject struct {
	Type string `json:"type"`
	scheduler.Finding
}

func (a *app) checkHere(ctx context.Context, o *runOptions) error {
	a.InTerminal = false
	found, err := scheduler.Check(ctx, a.controller(o.network), o.request(a))
	for _, f := range found {
		if err := a.showFinding(f); err != nil {
			return err
		}
	}
	if err == nil && scheduler.Failed(found) {
		return exitWith(exitFailed)
	}
	return err
}

func (a *app) showFinding(f scheduler.Finding) error {
	f.Detail, f.Fix = a.secrets.Redact(a.look().Advice(f.Detail)), a.secrets.Redact(a.look().Advice(f.Fix))
	if a.global.json {
		return report.WriteObject(a.Out, findingObject{"check", f})
	}
	text, status := f.Subject+": "+f.Detail, f.Status
	if f.Fix != "" {
		text += "\nFix: " + f.Fix
	}
	for line := range strings.SplitSeq(text, "\n") {
		if _, err := fmt.Fprintf(a.Out, "%-8s %s\n", status, report.Clean(line)); err != nil {
			return err
		}
		status = ""
	}
	return nil
}
