package controller

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// `pxrun runs follow` shows a run that another process is executing, much like `tail -f` on its journal. It repeats three steps:
//
//  1. If the run is on another controller, copy its record from the nodes to the local journal.
//  2. Send the journal's new events to the sink.
//  3. Stop if the run's process is gone.
//
// Step 3 has one exception. A run may reboot the node, or migrate the container, in which pxrun itself is running. Its process
// then ends, but a new process resumes the run, and the follower waits for that (awaitsRestart).

const (
	localFollowInterval  = 150 * time.Millisecond
	remoteFollowInterval = 3 * time.Second

	containerMigrationTimeout = 5 * time.Minute
)

// follower is the state of one call of Follow.
type follower struct {
	Followed
	c     *Controller
	store *journal.Store
	sink  event.Sink
	pull  func() error // copies the run record from the nodes; nil without a site

	offset        int64          // where the next read of the journal starts
	last          event.Event    // the last event that was sent to the sink
	done          *event.RunDone // nil until the run has ended
	startedChange bool
}

func (f *follower) readsNodes() bool { return f.pull != nil }

// follow follows the run whose ID, or a part of it, the user has typed. It leaves the outcome in f.Followed.
func (f *follower) follow(ctx context.Context, typedID string) error {
	run, err := currentRun(f.store, typedID)
	if err != nil {
		return err
	}
	f.ID = run.ID
	if onOtherController(run) && !f.readsNodes() {
		return Invalid("run %s is on another controller, %s: specify its site with -i", run.ID, run.LastBy())
	}
	for {
		var pullErr error
		interval := localFollowInterval
		if (onOtherController(run) || f.awaitsRestart(run)) && f.readsNodes() {
			interval = remoteFollowInterval
			pullErr = f.pull()
		}
		if pullErr != nil && !isInconclusive(pullErr) { // An inconclusive read is normal while nodes reboot.
			return pullErr
		}
		if run, err = f.forwardNewEvents(ctx); err != nil {
			return err
		}
		if run.State != journal.Running && !f.awaitsRestart(run) {
			return f.setOutcome(run, pullErr)
		}
		if engine.SystemClock().Sleep(ctx, interval) != nil {
			return context.Cause(ctx)
		}
	}
}

// setOutcome concludes a run that no longer shows signs of life. Without a final event, it was killed. That conclusion is not
// safe if the last pull has failed, because the local copy may just be out of date.
func (f *follower) setOutcome(run journal.Info, pullErr error) error {
	lacksFinalEvent := f.done == nil
	if lacksFinalEvent && pullErr != nil {
		return Fail(engine.ExitUnreachable, fmt.Errorf("cannot determine whether run %s is still running: %w", run.ID, pullErr))
	}
	f.Result, f.Killed = f.result(run), lacksFinalEvent
	return nil
}

// onOtherController reports whether only the nodes can say how a run continues.
func onOtherController(run journal.Info) bool {
	if isCopyFromNodes := run.Remote != nil; !isCopyFromNodes {
		return false
	}
	copyIsFinal, resumedHere := run.Remote.Closed, run.Remote.Diverged
	return !copyIsFinal && !resumedHere
}

// forwardNewEvents sends the journal's new events to the sink, and returns the run's present state.
func (f *follower) forwardNewEvents(ctx context.Context) (journal.Info, error) {
	tail, err := f.store.Tail(f.ID, f.offset)
	if err != nil {
		return journal.Info{}, err
	}
	if f.offset == 0 { // A read from the start includes events that the sink already has.
		tail.Events = journal.After(tail.Events, f.last)
	}
	for _, e := range tail.Events {
		f.rememberEvent(e)
		if err := f.sink.Handle(ctx, e); err != nil {
			return tail.Info, err
		}
	}
	f.offset = tail.Next
	if f.awaitsRestart(tail.Info) || onOtherController(tail.Info) {
		f.offset = 0 // The next pull may rewrite any part of the journal, so it must be read from the start.
	}
	return tail.Info, nil
}

func (f *follower) rememberEvent(e event.Event) {
	switch b := e.Body.(type) {
	case event.RunStarted:
		f.done = nil
	case event.ChangeStarted:
		f.startedChange = f.startedChange || !b.Change.Asks // A question changes nothing.
	case event.RunDone:
		f.done = &b
	}
	f.last = e
}

// awaitsRestart reports whether the run has recently restarted its own machine, and is worth waiting for. A run announces a
// reboot in its last event. A migrated container is stopped before the run can write that event.
func (f *follower) awaitsRestart(run journal.Info) bool {
	silentFor := f.c.Now().Sub(f.last.Time)
	if announcement, announced := f.last.Body.(event.HandedOver); announced {
		rebootsOwnMachine := announcement.Restart != ""
		return rebootsOwnMachine && silentFor < restartWithin && f.canSeeResumeOf(run)
	}
	return run.Ended == nil && isResumedByBootUnit(run) && silentFor < containerMigrationTimeout
}

// canSeeResumeOf reports whether the run's next process will write to a journal that this follower can read.
func (f *follower) canSeeResumeOf(run journal.Info) bool {
	isLocalRun := run.Remote == nil
	if isLocalRun && hasRequestedResume(run) {
		return true
	}
	mayResumeElsewhere := !isLocalRun || run.Schedule != "" // Any controller may take over a scheduled run.
	return mayResumeElsewhere && f.readsNodes()
}

func hasRequestedResume(run journal.Info) bool { return run.HandedOver != nil }

func isResumedByBootUnit(run journal.Info) bool {
	return hasRequestedResume(run) && run.HandedOver.Unit
}
