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

// A wait reports a new reading at most every newReadingEvery, and repeats one every sameReadingEvery.
const (
	newReadingEvery  = 2 * time.Second
	sameReadingEvery = 15 * time.Second
)

// reportWait emits what a wait has just seen, if that is due after its last report.
func (t *target) reportWait(ctx context.Context, last *event.Waiting, saw error, waited time.Duration) {
	reading, gates := readingOf(saw)
	since := waited - last.Duration
	if t.n.task.Sensitive || since < newReadingEvery || reading == last.Saw && since < sameReadingEvery {
		return
	}
	last.Saw, last.Gates, last.Duration = reading, gates, waited
	t.e.tell(ctx, t.n.task.Path, t.Host().Name, *last)
}

// readingOf is what a failed check saw, and which gates it found closed. The advice of a refusal is left for when the wait has failed.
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

// ReportWait implements module.WaitReporter.
func (t *target) ReportWait(ctx context.Context, name string, limit time.Duration) (saw func(error), end func(error)) {
	began, last, over := t.e.cfg.Clock.Now(), event.Waiting{For: name, Limit: limit}, event.Waited{For: name}
	saw = func(err error) {
		if over.Looks++; over.Looks == 1 { // the next look may be a long way off
			last.Duration = -sameReadingEvery
		}
		t.reportWait(ctx, &last, err, t.e.cfg.Clock.Now().Sub(began))
	}
	return saw, func(err error) {
		if over.Looks == 0 || t.n.task.Sensitive {
			return
		}
		if over.Duration = t.e.cfg.Clock.Now().Sub(began); err != nil {
			over.Error = err.Error()
		}
		t.e.tell(context.WithoutCancel(ctx), t.n.task.Path, t.Host().Name, over)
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
