package controller

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// With --detach, a run shows its plan in the terminal and then continues in the background. Ctrl-C no longer reaches
// such a run. Cancel therefore writes a cancellation into the state folder, and the run polls for it.

const (
	// cancelPoll is how often a detached run looks for a cancellation.
	cancelPoll = 250 * time.Millisecond
	// scheduledCancelPoll is the same for a run of a schedule, which may idle for hours.
	scheduledCancelPoll = 2 * time.Second
)

// detacher is the event sink that calls Controller.Detach when the work begins. The lease is taken by then, so a
// refused run still ends in the user's terminal.
type detacher struct {
	s        *session
	detach   func(*journal.Run) error
	poll     time.Duration
	armed    atomic.Bool        // the next event that begins work detaches the run
	stop     context.CancelFunc // ends watch; nil until it runs
	watching sync.WaitGroup
}

// newCancelWatcher returns a detacher that only watches for Cancel. A scheduled run is already in the background.
func (s *session) newCancelWatcher() *detacher {
	d := &detacher{s: s, detach: func(*journal.Run) error { return nil }, poll: scheduledCancelPoll}
	d.armed.Store(true)
	return d
}

// detachAtStart makes the run detach when its work begins. Call it once a plan with changes is approved.
func (s *session) detachAtStart() {
	if s.detacher != nil {
		s.detacher.armed.Store(true)
	}
}

// detachNow detaches immediately, because a script may read or wait for hours before its first task.
func (s *session) detachNow(ctx context.Context) error {
	if s.detacher == nil {
		return nil
	}
	s.detachAtStart()
	return s.bus.Emit(ctx, "", "", event.Note{Text: "the script starts"})
}

func beginsWork(body event.Body) bool {
	switch b := body.(type) {
	case event.StepStarted:
		return !b.Planning
	case event.NodeStarted, event.Paused, event.StageStarted:
		return true
	}
	return false
}

// Handle implements event.Sink.
func (d *detacher) Handle(ctx context.Context, e event.Event) error {
	begins := beginsWork(e.Body) || d.s.script != nil // for a script, any event counts: see detachNow
	if !begins || !d.armed.Swap(false) {
		return nil
	}
	err := d.s.run.MarkDetached()
	if err == nil {
		ctx, d.stop = context.WithCancel(ctx)
		d.watching.Go(func() { d.watch(ctx) })
		err = d.detach(d.s.run)
	}
	if err != nil {
		d.s.c.View.Warn("the run could not detach and stays in the foreground: " + err.Error())
	}
	return nil
}

// watch turns cancellations into interrupts. An ordinary cancellation is one interrupt, which lets running changes
// finish. A cancellation with Now makes it two, which stops the run at once.
func (d *detacher) watch(ctx context.Context) {
	for sent := 0; sent < 2 && engine.SystemClock().Sleep(ctx, d.poll) == nil; {
		c, cancelled := d.s.run.Cancellation()
		if !cancelled {
			continue
		}
		if c.HandOver { // the machine shuts down, and another process will resume the run
			d.s.signals.HandOver()
			continue
		}
		wanted := 1
		if c.Now {
			wanted = 2
		}
		if sent >= wanted { // an earlier poll has handled this cancellation
			continue
		}
		d.s.warn("cancelled by " + c.By)
		for ; sent < wanted; sent++ {
			select {
			case d.s.signals.C <- struct{}{}:
			case <-ctx.Done():
				return
			}
		}
	}
}

// Close implements event.Sink.
func (d *detacher) Close() error {
	if d.stop != nil {
		d.stop()
	}
	d.watching.Wait()
	return nil
}

// Cancel asks a detached or scheduled run of this state folder to stop as after an interrupt; with now, as after two. It does not wait: see Follow.
// word names the run; "" means the only one that is running.
func (c *Controller) Cancel(ctx context.Context, r Request, word string, now bool) (id string, err error) {
	store, err := c.FetchRuns(ctx, r, word)
	if err != nil {
		return "", err
	}
	run, err := currentRun(store, word)
	switch {
	case err != nil:
		return "", err
	case run.State != journal.Running:
		return "", Invalid("run %s is not running; its status is %s", run.ID, run.Status())
	case run.Remote != nil:
		return "", Fail(engine.ExitRefused, fmt.Errorf("run %s is on another controller, %s: stop the run on that controller", run.ID, run.LastBy()))
	case !run.Detached && !store.ResumeWait(run.ID).Cancellable:
		return "", Fail(engine.ExitRefused, fmt.Errorf("run %s of %s is not detached: press Ctrl-C in its terminal, or send SIGTERM to its process", run.ID, run.LastBy()))
	}
	if err := c.rejectRealRunInLab(r, store, run.ID); err != nil {
		return "", err
	}
	return run.ID, store.Cancel(run.ID, journal.Cancellation{By: c.Owner, Now: now})
}
