package cli

import (
	"context"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func newScheduleTickCommand(a *app, o *runOptions) *cobra.Command {
	var wait bool
	var t scheduler.Ticker
	cmd := &cobra.Command{
		Use: "tick", Short: "Start the schedules that are due; a timer runs this every minute", Args: checked(cobra.NoArgs),
		Long: long(`Starts a background process for each schedule that is due or may have been interrupted, and one for queued
notifications. Their logs are in "schedules" in the state folder. If nothing is due, pxrun connects to no host.

With --wait, the command shows their output until they finish, and checks for due schedules every minute. A systemd
service needs --wait, because systemd stops the processes and removes the credentials when the service exits.`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if t.MaxRuns < 1 {
				return invalid("--max-runs must be at least 1")
			}
			if a.Spawn == nil {
				return invalid("pxrun schedule tick cannot start processes inside a test: use pxrun schedule run")
			}
			a.InTerminal = false
			t.Controller, t.Site = a.controller(o.network), o.request(a)
			t.Spawn = func(name, log string) (func() error, error) {
				if wait {
					log = ""
				}
				return a.Spawn(append([]string{"schedule", "work", name}, inheritedFlags(cmd)...), log)
			}
			if !wait {
				return t.Tick(cmd.Context())
			}
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			return t.Supervise(ctx)
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all started processes have finished")
	cmd.Flags().IntVar(&t.MaxRuns, "max-runs", scheduler.DefaultMaxRuns, "maximum number of schedules that this machine runs in parallel")
	return cmd
}

// inheritedFlags are the flags of a command's parents that were given.
func inheritedFlags(cmd *cobra.Command) (words []string) {
	cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Changed {
			return
		}
		values := []string{f.Value.String()}
		if several, ok := f.Value.(pflag.SliceValue); ok {
			values = several.GetSlice()
		}
		for _, v := range values {
			words = append(words, "--"+f.Name+"="+v)
		}
	})
	return words
}

// newScheduleWorkCommand is what a tick starts. A tick of an older pxrun may start it, so its words must not change.
func newScheduleWorkCommand(a *app, o *runOptions) *cobra.Command {
	return &cobra.Command{
		Use: "work NAME", Short: "Run a schedule that is due (internal)", Hidden: true, Args: checked(cobra.ExactArgs(1)),
		Long: long(`Runs a schedule that is due. "pxrun schedule tick" starts this command for you.`, exitOK, exitFailed),
		RunE: a.withOpened(scheduler.OpenOrOffline, o, func(ctx context.Context, s *scheduler.Scheduler, args []string, signals *controller.Interrupts) error {
			a.still = true // several share one output
			signals.HandsOver.Store(true)
			return s.Work(ctx, args[0], signals)
		}),
	}
}
