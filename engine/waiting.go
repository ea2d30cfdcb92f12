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

// While a task waits, for example until Ceph is healthy, it repeats a check. What a failed check has observed, such as
// "2 OSDs are down", is a reading. This file emits the readings as events, so that the user sees why the task still waits.

// A changed reading is emitted at most once per newReadingEvery, and an unchanged one once per sameReadingEvery.
const (
	newReadingEvery  = 2 * time.Second
	sameReadingEvery = 15 * time.Second
)

// reportWait emits the reading of a failed check, unless the previous event, last, is too recent. It updates last.
func (t *target) reportWait(ctx context.Context, last *event.Waiting, failure error, waited time.Duration) {
	reading, gates := readingOf(failure)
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
func readingOf(failure error) (reading string, gates []string) {
	reading = failure.Error()
	if refusals, ok := errors.AsType[module.Refusals](failure); ok {
		var seen []string
		for _, r := range refusals {
			seen, gates = append(seen, r.Saw), append(gates, r.Gate)
		}
		reading = strings.Join(seen, "; ")
	}
	if closed, ok := errors.AsType[*module.ClosedGatesError](failure); ok {
		gates = closed.Gates
	}
	return reading, slices.Compact(slices.Clone(gates))
}

// ReportWait implements module.Output, for a module that polls by itself. The module calls onFailure after each failed
// check, and end when the wait is over.
func (t *target) ReportWait(ctx context.Context, name string, limit time.Duration) (onFailure func(error), end func(error)) {
	began := t.e.cfg.Clock.Now()
	last := event.Waiting{For: name, Limit: limit}
	summary := event.Waited{For: name}
	onFailure = func(err error) {
		summary.Looks++
		// The first check is reported at once, because the next may be much later. So pretend that the previous event is old.
		if isFirstCheck := summary.Looks == 1; isFirstCheck {
			last.Duration = -sameReadingEvery
		}
		t.reportWait(ctx, &last, err, t.e.cfg.Clock.Now().Sub(began))
	}
	return onFailure, func(err error) {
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
