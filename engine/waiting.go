package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// A wait emits a changed status at most once per newReadingEvery, and repeats an unchanged status once per
// sameReadingEvery.
const (
	newReadingEvery  = 2 * time.Second
	sameReadingEvery = 15 * time.Second
)

// reportWait emits the latest failed check of a wait, unless the previous report is too recent.
func (t *target) reportWait(ctx context.Context, last *event.Waiting, saw error, waited time.Duration) {
	reading, gates := readingOf(saw)
	since := waited - last.Duration
	isRecentRepeat := reading == last.Saw && since < sameReadingEvery
	if t.n.task.Sensitive || since < newReadingEvery || isRecentRepeat {
		return
	}
	last.Saw = reading
	last.Gates = gates
	last.Duration = waited
	t.e.tell(ctx, t.n.task.Path, t.Host().Name, *last)
}

// readingOf returns what a failed check observed, and the gates that failed. It omits a refusal's advice, which is
// shown only if the wait fails.
func readingOf(saw error) (reading string, gates []string) {
	reading = saw.Error()
	if refusals, ok := errors.AsType[module.Refusals](saw); ok {
		var seen []string
		for _, r := range refusals {
			seen, gates = append(seen, r.Saw), append(gates, r.Gate)
		}
		reading = strings.Join(seen, "; ")
	}
	if closed, ok := errors.AsType[*module.ClosedGatesError](saw); ok {
		gates = closed.Gates
	}
	return reading, slices.Compact(slices.Clone(gates))
}

// ReportWait implements module.WaitReporter, for a module that polls by itself. The module calls saw after each failed
// check, and end when the wait is over.
func (t *target) ReportWait(ctx context.Context, name string, limit time.Duration) (saw func(error), end func(error)) {
	began := t.e.cfg.Clock.Now()
	last := event.Waiting{For: name, Limit: limit}
	summary := event.Waited{For: name}
	saw = func(err error) {
		summary.Looks++
		if summary.Looks == 1 { // report the first check at once, because the next may be much later
			last.Duration = -sameReadingEvery
		}
		t.reportWait(ctx, &last, err, t.e.cfg.Clock.Now().Sub(began))
	}
	return saw, func(err error) {
		if summary.Looks == 0 || t.n.task.Sensitive {
			return
		}
		summary.Duration = t.e.cfg.Clock.Now().Sub(began)
		if err != nil {
			summary.Error = err.Error()
		}
		t.e.tell(context.WithoutCancel(ctx), t.n.task.Path, t.Host().Name, summary)
	}
}

// slowUndo is the time after which a running undo is reported as a wait.
const slowUndo = 5 * time.Second

// reportSlowUndo names an undo that takes long. An undo has no event for its start.
func (e *Engine) reportSlowUndo(ctx context.Context, step string, undo event.UndoDone) (end func()) {
	const until = "a temporary change is reverted"
	began := e.cfg.Clock.Now()
	reported := make(chan struct{})
	timer := time.AfterFunc(slowUndo, func() {
		defer close(reported)
		e.tell(ctx, step, undo.About, event.Waiting{For: until, Saw: undo.Summary, Duration: slowUndo})
	})
	return func() {
		if !timer.Stop() {
			<-reported
			e.tell(context.WithoutCancel(ctx), step, undo.About, event.Waited{For: until, Duration: e.cfg.Clock.Now().Sub(began)})
		}
	}
}
