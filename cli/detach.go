package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// detachOptions say whether this process starts a detached run, or is one.
type detachOptions struct{ start, worker bool }

func (o *detachOptions) flags(f *pflag.FlagSet) {
	f.BoolVar(&o.start, "detach", false, "continue the run in the background after the plan is approved")
	f.BoolVar(&o.worker, background.WorkerFlag, false, "internal: run as the background process of a detached run")
	f.Lookup(background.WorkerFlag).Hidden = true
}

// workerFlags are the flags that a request does not carry. None of them can hold a secret.
func workerFlags(f *pflag.FlagSet) (flags []string) {
	for _, name := range []string{"state-dir", "json", "quiet", "verbose", "no-color", "log", "lab-speed", "lab-pve"} {
		if f.Changed(name) {
			flags = append(flags, "--"+name+"="+f.Lookup(name).Value.String())
		}
	}
	return flags
}

// errReported is the failure of a worker, which has written it to this command's streams.
var errReported = errors.New("the run did not start")

// startDetached lends the terminal to a worker until its run has begun.
func (a *app) startDetached(cmd *cobra.Command, order background.Order) error {
	if a.Spawn == nil || a.practice != nil {
		return invalid("--detach is not available inside a test")
	}
	if !order.Request.Lab && a.Env("SSH_CONNECTION") != "" && a.Env("SSH_AUTH_SOCK") != "" {
		a.note("A forwarded SSH agent stops working when you log out. The run then cannot reconnect to a rebooted node. Use a key or an agent on this machine.")
	}
	ctx, stop := interruptible(cmd.Context(), a.Streams)
	defer stop()
	a.console.waits.Close()
	launcher := background.Launcher{Flags: workerFlags(cmd.Flags()), Environ: a.Environ, In: a.In, Out: output.Bare(a.Out), Err: output.Bare(a.Err)}
	outcome, err := launcher.Start(ctx, order)
	switch {
	case err != nil:
	case outcome.Exit != exitOK:
		err = controller.Fail(outcome.Exit, errReported)
	case !outcome.Detached: // there was nothing to do
	case a.global.json:
		err = report.WriteObject(a.Out, struct {
			Type string `json:"type"`
			Run  string `json:"run"`
			PID  int    `json:"pid"`
		}{"detached", outcome.Run, outcome.PID})
	case a.global.quiet:
		_, err = fmt.Fprintln(a.Out, outcome.Run)
	default:
		_, err = fmt.Fprintf(a.Out, "\nRun %[1]s continues in the background (process %[2]d).\n  To watch: pxrun runs follow %[1]s%[3]s\n  To stop:  pxrun runs cancel %[1]s%[3]s\n",
			outcome.Run, outcome.PID, a.stateFlag())
	}
	return err
}

// runWorker carries out the order of the process that started this one.
func (a *app) runWorker(ctx context.Context, o runOptions) error {
	ctx, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	ctx, signals, stop := twoStage(ctx, a.Streams)
	defer stop()
	w, err := background.Accept(interrupt)
	if err != nil {
		return err
	}
	signals.HandsOver.Store(w.HandsOver)
	readSecret := a.ReadSecret
	a.ReadSecret = func(prompt func() error) (string, error) {
		if w.Detached() {
			return "", errors.New("a detached run cannot ask for a secret: resume it without --detach")
		}
		return readSecret(prompt)
	}
	o.Request, o.site.paths, o.network.lab = w.Request, w.Request.Files, w.Request.Lab
	a.onLab.Store(w.Request.Lab)
	c := a.controller(o.network)
	v := &workerView{View: c.View}
	c.View, c.Owner = v, cmp.Or(w.Owner, c.Owner)
	c.Supervised = w.HandsOver && a.underSystemd()
	c.Detach = func(run *journal.Run) error {
		return w.Detach(run, func() { _ = v.Close() }) // a lost terminal does not matter any more
	}
	switch {
	case w.Schedule != "":
		var s *scheduler.Scheduler
		if s, err = scheduler.Open(ctx, c, w.Request); err == nil {
			err = cmp.Or(s.Run(ctx, w.Schedule, w.Force, signals), s.Close())
		}
	case w.Resume:
		err = c.Resume(ctx, w.Run, w.Request, signals)
	default:
		_, err = c.Apply(ctx, w.Request, signals)
	}
	outcome := background.Outcome{Run: v.run}
	if err = a.offerRunbooks(err, o); err != nil {
		outcome.Exit, outcome.Error = exitCode(err), a.secrets.Redact(explain(err))
		outcome.Question = controller.QuestionOf(err)
	}
	w.Finish(outcome)
	return err
}

// workerView is a view whose report can be closed before the run ends.
type workerView struct {
	controller.View
	sink event.Sink // nil once closed
	run  string     // "" until one is recorded
}

func (v *workerView) Report(run *journal.Run) event.Sink {
	if run != nil {
		v.run = run.ID()
	}
	v.sink = v.View.Report(run)
	return v
}

func (v *workerView) Handle(ctx context.Context, e event.Event) error {
	if v.sink == nil {
		return nil
	}
	return v.sink.Handle(ctx, e)
}

func (v *workerView) Close() error {
	sink := v.sink
	if v.sink = nil; sink == nil {
		return nil
	}
	return sink.Close()
}
