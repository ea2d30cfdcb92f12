package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/spf13/cobra"
)

func newFollowCommand(a *app, o *runOptions) *cobra.Command {
	return &cobra.Command{
		Use: "follow [RUN]", Short: "Watch a run until it ends",
		Long: long(`Shows the progress of a run since it started or was last resumed, and exits with the run's exit status. Ctrl-C stops
only the display, not the run.

RUN is a run ID, or the first or last characters of an ID. The default RUN is the run in progress, or else the last run.
With -i, you can also follow another machine's run through the nodes.`, exitOK, exitFailed, exitUnreachable, exitPartly, exitRefused, exitInterrupted),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			a.onLab.Store(a.controller(o.network).FollowsLab(o.request(a), optional(args)))
			sink, _ := a.sink(a.replayOptions(o.request(a), optional(args)))
			run, err := a.follow(cmd.Context(), o.network, o.request(a), optional(args), sink)
			return cmp.Or(err, run.Result)
		},
	}
}

func (a *app) replayOptions(r controller.Request, run string) report.Options {
	flags, place := a.controller(networkOptions{}).FlagsOfRun(r, run)
	look := a.look()
	look.Place = place
	look.CommandFlags = func() string { return flags }
	return report.Options{Look: look, Level: a.level(), Now: a.Now, Flags: a.stateFlag(), Replay: true}
}

// follow shows a run until it ends or the user interrupts, and closes the sink.
func (a *app) follow(ctx context.Context, o networkOptions, r controller.Request, word string, sink event.Sink) (controller.Followed, error) {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	run, err := a.controller(o).Follow(ctx, r, word, sink)
	if err = cmp.Or(err, sink.Close()); err != nil && ctx.Err() != nil && run.ID != "" {
		a.note("Stopped following. Run " + run.ID + " is not affected.")
		err = exitWith(exitInterrupted)
	}
	return run, err
}

func newCancelCommand(a *app, o *runOptions) *cobra.Command {
	var now bool
	cmd := &cobra.Command{
		Use: "cancel [RUN]", Short: "Stop a detached or scheduled run",
		Long: long(`Stops a detached or scheduled run on this machine. As after Ctrl-C, the run finishes the changes in progress and reverts
temporary changes where that is safe. The command waits, and shows the summary.

The default RUN is the run in progress. The journal records who cancelled it. Continue later with "pxrun resume".`, exitOK, exitRefused, exitInterrupted),
		Args: checked(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			recent := &recentReport{since: a.Now(), out: a.Out}
			id, err := a.controller(o.network).Cancel(cmd.Context(), o.request(a), optional(args), now)
			if err != nil {
				return err
			}
			recent.Sink = report.NewPlain(recent, a.replayOptions(o.request(a), optional(args)))
			switch {
			case a.global.json:
				recent.Sink = report.NewJSON(recent)
			case a.global.quiet:
				recent.out = io.Discard
			case !now:
				_, _ = fmt.Fprintf(a.Out, "Waiting for the run to stop. To stop it immediately: pxrun runs cancel %s --now%s\n", id, a.stateFlag())
			}
			run, err := a.follow(cmd.Context(), o.network, controller.Request{}, id, recent)
			if run.Killed {
				return run.Result
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&now, "now", false, "stop immediately, without finishing or reverting anything")
	return cmd
}

func newHandOverCommand(a *app, o *runOptions) *cobra.Command {
	return &cobra.Command{
		Use: "hand-over", Short: "Stop this machine's runs so that another controller can continue them", Args: checked(cobra.NoArgs),
		Long: long(`Stops all detached and scheduled runs in the state folder, and waits for them. Run it before you shut down this machine;
pxrun's systemd services do that automatically.

Nothing is reverted, and the runs remain unfinished. Another machine with a timer for the same site continues the
scheduled runs at its next tick. Continue other runs with "pxrun resume".`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ids, err := scheduler.HandOver(cmd.Context(), a.controller(o.network))
			if a.global.json {
				return errors.Join(err, report.WriteObject(a.Out, struct {
					Type string   `json:"type"`
					Runs []string `json:"runs"`
				}{"hand_over", append([]string{}, ids...)}))
			}
			if err == nil && !a.global.quiet {
				_, err = fmt.Fprintf(a.Out, "Handed over: %s.\n", cmp.Or(strings.Join(ids, ", "), "no run"))
			}
			return err
		},
	}
}

// recentReport is both sides of a report: it passes all events in, which the summary needs, and only the text of recent ones out.
type recentReport struct {
	event.Sink
	out   io.Writer
	since time.Time
	shown bool
}

func (r *recentReport) Handle(ctx context.Context, e event.Event) error {
	r.shown = r.shown || !e.Time.Before(r.since)
	return r.Sink.Handle(ctx, e)
}

func (r *recentReport) Write(p []byte) (int, error) {
	if !r.shown {
		return len(p), nil
	}
	return r.out.Write(p)
}
