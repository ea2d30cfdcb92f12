package fleet

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/background"
)

const (
	maxStarting = 8
	// startWithin allows for a resumed run, which waits up to half an hour for a node before it begins.
	startWithin = time.Hour
	// startPatience is how long a caller waits to hear of a refusal.
	startPatience = 10 * time.Second
)

// startList has the subjects whose processes have not detached yet.
type startList struct {
	mu   sync.Mutex
	busy map[string]bool
}

// launch starts a detached run in a person's name, one at a time for each subject. Unless it fails, another goroutine calls done once
// the run has begun or was refused.
func (f *Fleet) launch(person, subject string, order background.Order, done func(run string, err error)) error {
	c, err := f.controllerFor(person)
	if err != nil {
		return err
	}
	order.Owner, order.Request.AutoApprove, order.HandsOver = c.Owner, true, true
	f.starts.mu.Lock()
	defer f.starts.mu.Unlock()
	switch {
	case f.cfg.Start == nil:
		return fail(ErrConflict, "this server cannot start runs")
	case f.starts.busy[subject]:
		return fail(ErrConflict, "%s is already starting", subject)
	case len(f.starts.busy) >= maxStarting:
		return fail(ErrBusy, "%d runs are starting; try again when one of them has started", maxStarting)
	}
	if !f.spawn(func() {
		run, err := f.start(order)
		if err != nil {
			f.cfg.Log.Warn("a run did not start", "subject", subject, "person", person, "error", err)
		}
		f.starts.mu.Lock()
		delete(f.starts.busy, subject)
		f.starts.mu.Unlock()
		done(run, err)
	}) {
		return errClosed
	}
	f.starts.busy[subject] = true
	return nil
}

func (f *Fleet) start(order background.Order) (run string, _ error) {
	ctx, cancel := context.WithTimeout(f.ctx, startWithin)
	defer cancel()
	f.questions.Delete(order.Run)
	outcome, err := f.cfg.Start(ctx, order)
	run = cmp.Or(outcome.Run, order.Run)
	f.Rescan(run)
	if err != nil || outcome.Exit == engine.ExitDone {
		return run, f.public(err)
	}
	if outcome.Question != nil {
		return run, f.keepQuestion(run, order.Request, outcome.Question)
	}
	text := outcome.Error // only the meaning of the exit code, if the run's summary has the reason
	if detail, err := f.Run(outcome.Run); err == nil && !strings.Contains(text, detail.Reason) {
		text = detail.Reason + "\n" + text
	}
	return run, &classError{cmp.Or(classOf(outcome.Exit), ErrConflict), text}
}

// launchAndWait is launch with a short wait for the result. The start does not depend on ctx.
func (f *Fleet) launchAndWait(ctx context.Context, person, subject string, order background.Order) (Started, error) {
	type result struct {
		run string
		err error
	}
	done := make(chan result, 1)
	if err := f.launch(person, subject, order, func(run string, err error) { done <- result{run, err} }); err != nil {
		return Started{}, err
	}
	select {
	case r := <-done:
		return Started{Run: r.run}, r.err
	case <-ctx.Done():
	case <-time.After(startPatience):
	}
	return Started{Run: order.Run, Pending: true}, nil
}
