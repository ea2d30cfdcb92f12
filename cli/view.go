package cli

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// view is the controller's view on the command's streams.
type view struct {
	*app
	terminal *report.Terminal // nil when the report is no live one
	queue    event.Flusher    // nil unless lines wait for their reader
	events   event.Flusher    // the queue of --json; may be nil
	mu       sync.Mutex       // one line at a time
	told     []string         // the problems that a clusterView has shown
}

func (v *view) Report(run *journal.Run) (sink event.Sink) {
	o := report.Options{Look: v.look(), Level: v.level(), Now: v.Now, Flags: v.stateFlag()}
	switch {
	case run != nil:
		o.Logs, o.Started = func(string) string { return run.Dir() }, run.History().Started
		o.Past = pastEvents(run)
		o.EarlierRun = v.earlierRunReader(run.Meta())
		o.Look = v.lookFor(run.Meta().Cluster)
		o.Site = controller.SiteFlags(run.Meta())
		if run.Meta().Command != "rehearse" { // it changes nothing real, and its folder is temporary
			v.surviveLostOutput(run)
			o.Lab = run.Meta().Lab
		}
	case v.still:
		return report.NewPlain(v.Out, report.Options{Look: v.look(), Level: v.level(), Now: v.Now})
	}
	sink, v.terminal = v.sink(o)
	v.events, _ = sink.(event.Flusher)
	v.console.live.Store(v.terminal)
	// A pager or a stalled pipe must not hold up a run. The live view and JSON have queues of their own.
	if run != nil && v.SurviveBrokenPipe != nil && v.terminal == nil && !v.global.json && !v.still && v.practice == nil {
		v.queue = event.Buffered(sink, readerBacklog)
		return v.queue
	}
	return sink
}

// pastEvents are those of a resumed run's earlier attempts. A journal that cannot be read only shortens the summary.
func pastEvents(run *journal.Run) []event.Event {
	events, _, _ := journal.Read(io.NewSectionReader(run, 0, run.Size()))
	return events
}

// earlierRunReader returns a function that loads the last run of the same runbook that succeeded with changes in one
// attempt. The run only serves an estimate, so errors are ignored.
func (a *app) earlierRunReader(this journal.Meta) func() []event.Event {
	isComparable := func(m journal.Meta) bool {
		sameWork := m.Runbook == this.Runbook && m.Command == this.Command && slices.Equal(m.Files, this.Files)
		sameHosts := m.Cluster == this.Cluster && m.Lab == this.Lab
		succeeded := m.Ended != nil && m.Ended.Status == event.Changed
		return sameWork && sameHosts && succeeded && len(m.Resumed) == 0
	}
	return func() []event.Event {
		store, err := a.store()
		if err != nil {
			return nil
		}
		earlier, found := store.Latest(isComparable)
		if !found {
			return nil
		}
		record, err := store.Load(earlier.ID)
		if err != nil {
			return nil
		}
		return record.Events
	}
}

// flush writes the queued lines, so that a text from outside the run follows them.
func (v *view) flush() {
	if v.queue != nil {
		v.queue.Flush()
	}
}

func (v *view) Suspend(f func() error) error {
	v.flush()
	if v.terminal == nil {
		return f()
	}
	return v.terminal.Suspend(f)
}

// Plan writes the plan for people. Programs have read it in the events.
func (v *view) Plan(p *engine.Plan) error {
	if v.global.json {
		return v.showResume(p.Resume)
	}
	if v.hidesPlans() && p.Blocked() == nil {
		v.hiddenPlan = func() error { return v.writePlan(p) }
		return nil
	}
	return v.Suspend(func() error { return v.writePlan(p) })
}

// hidesPlans reports whether -q leaves out plans that nobody is asked about. The command plan shows their summary.
func (a *app) hidesPlans() bool { return a.global.quiet && a.command != "plan" }

func (a *app) writePlan(p *engine.Plan) error { return a.writePlanTo(a.Out, p) }

func (a *app) writePlanTo(out io.Writer, p *engine.Plan) error {
	show := report.ShortPlan
	if a.level() >= report.Verbose {
		show = report.Plan
	}
	look := a.lookFor(p.Cluster)
	look.Summary = a.global.quiet && a.command == "plan" && p.Blocked() == nil
	return output.Masked(out, &a.secrets, look, func(w io.Writer, l report.Look) error { return show(w, p, l) })
}

func (v *view) Problems(problems diag.List) error { return v.writeProblems(problems) }

func (v *view) Info(text string) {
	if v.global.json || v.global.quiet {
		return
	}
	_ = v.Suspend(func() error { // a lost line ends nothing
		v.mu.Lock()
		defer v.mu.Unlock()
		for line := range strings.SplitSeq(v.secrets.Redact(text), "\n") {
			_, _ = fmt.Fprintln(v.Out, report.Clean(line))
		}
		return nil
	})
}

func (v *view) Warn(text string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	_ = v.console.withoutLive(func() error { // the next frame would erase the warning
		v.note(text)
		return nil
	})
}

// note writes a warning where there is no run to report it.
func (a *app) note(text string) {
	if !a.global.json {
		a.warn(text)
	}
}

// warn is a note that --json does not hide.
func (a *app) warn(text string) {
	text = a.lookOn(false).Advice(a.secrets.Redact(text))
	_, _ = fmt.Fprintln(a.Err, a.lookOn(a.ErrTerminal).Warning(text))
}

// sink is the report that the flags and the terminal call for.
func (a *app) sink(o report.Options) (event.Sink, *report.Terminal) {
	a.console.waits.Close()
	switch {
	case a.global.json:
		return event.Buffered(report.NewJSON(a.Out), readerBacklog), nil
	case a.global.quiet:
		return output.Quiet(a.Out, a.Err, o), nil
	case a.OutTerminal && !a.still && a.Env("TERM") != "dumb":
		o.Columns = a.Width
		t := report.NewTerminal(a.Out, o)
		return t, t
	case a.practice != nil && a.practice.Heard != nil:
		return overheard{report.NewPlain(a.Out, o), a.practice.Heard}, nil
	default:
		notices := a.Out
		if a.command == "plan" || a.command == "run" { // their output is a result that people keep or parse
			notices = a.Err
		}
		return a.plainSink(a.Out, notices, o), nil
	}
}

// plainSink is the log of a command that is running. Only the streams of a process may be written from a timer, and the
// prompt is idle between its commands.
func (a *app) plainSink(out, notices io.Writer, o report.Options) event.Sink {
	a.console.waits.Close()
	if isProcess := a.SurviveBrokenPipe != nil; !isProcess || a.command == "repl" {
		return report.NewPlain(out, o)
	}
	return report.NewLog(out, notices, o, a.console.asking.Load)
}

// readerBacklog is how many events wait for a slow reader before output lines are left out.
const readerBacklog = 10_000

// overheard is a report of a run that somebody else listens to.
type overheard struct {
	event.Sink
	heard func(event.Event)
}

// Handle passes an event on.
func (o overheard) Handle(ctx context.Context, e event.Event) error {
	o.heard(e)
	return o.Sink.Handle(ctx, e)
}

// outputLog is the file of an output.Fallback in the run's folder.
const outputLog = "output.log"

// surviveLostOutput keeps a run going when nobody reads its output any more.
func (a *app) surviveLostOutput(run *journal.Run) {
	if a.SurviveBrokenPipe == nil {
		return
	}
	a.SurviveBrokenPipe()
	if earlier, ok := a.Out.(*output.Fallback); ok { // a tick makes several runs, and each has its own file
		a.Out = earlier.Out
	}
	path := filepath.Join(run.Dir(), outputLog)
	a.Out = &output.Fallback{Out: a.Out, Path: path, Strict: run.Meta().Command == "run", Announce: func(cause error) {
		_, _ = fmt.Fprintf(a.Err, "! %v; the remaining output is written to %s\n  The run continues. See: pxrun runs show %s%s\n", cause, path, run.ID(), a.stateFlag())
	}}
}
