package controller

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// This file is the loop of `pxrun runs follow`. Each round does three things:
//
//  1. If the run is on another controller, copy its record from the nodes to the local journal.
//  2. Send the journal's new events to the sink.
//  3. Stop if the run's process is gone, unless the run has restarted its own machine and will be back.

// How often a follower reads the local journal, and the records on the nodes.
const followLocal, followRemote = 150 * time.Millisecond, 3 * time.Second

// containerMigrationTimeout is how long a follower waits if pxrun runs in a container that the run itself migrates.
const containerMigrationTimeout = 5 * time.Minute

// follower is the state of one call of Follow.
type follower struct {
	Followed
	c     *Controller
	store *journal.Store
	sink  event.Sink
	pull  func() error // copies the run record from the nodes; nil without a site

	offset  int64          // where the next read of the journal starts
	last    event.Event    // the last event that was sent to the sink
	done    *event.RunDone // nil until the run has ended
	changed bool           // whether the run has started a change
}

func (f *follower) readsNodes() bool { return f.pull != nil }

// follow runs the loop for the run whose ID, or a part of it, the user has typed, and fills in f.Followed.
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
		// Nodes reboot during a run, so it is normal that they cannot be read (isInconclusive). That error is reported only
		// once the copied heartbeat has expired, so that the run no longer counts as running.
		var pullErr error
		pause := followLocal
		if (onOtherController(run) || f.awaitsRestart(run)) && f.readsNodes() {
			pause = followRemote
			if pullErr = f.pull(); pullErr != nil && !isInconclusive(pullErr) {
				return pullErr
			}
		}
		if run, err = f.forwardNewEvents(ctx); err != nil {
			return err
		}
		switch {
		case run.State == journal.Running, f.awaitsRestart(run): // keep polling
		case f.done == nil && pullErr != nil:
			return Fail(engine.ExitUnreachable, fmt.Errorf("cannot determine whether run %s is still running: %w", run.ID, pullErr))
		default:
			f.Result, f.Killed = f.result(run), f.done == nil
			return nil
		}
		if engine.SystemClock().Sleep(ctx, pause) != nil {
			return context.Cause(ctx)
		}
	}
}

// onOtherController reports whether only the nodes can say how a run continues.
func onOtherController(run journal.Info) bool {
	if isCopyFromNodes := run.Remote != nil; !isCopyFromNodes {
		return false
	}
	copyIsFinal, resumedHere := run.Remote.Closed, run.Remote.Diverged
	return !copyIsFinal && !resumedHere
}

// forwardNewEvents sends the journal's new events to the sink, and returns the run's present state. A local journal only grows,
// so it is read from an offset. A copy from the nodes can change anywhere, so it is read from the start each time.
func (f *follower) forwardNewEvents(ctx context.Context) (journal.Info, error) {
	tail, err := f.store.Tail(f.ID, f.offset)
	if err != nil {
		return journal.Info{}, err
	}
	if f.offset == 0 { // a read from the start includes events that the sink already has
		tail.Events = journal.After(tail.Events, f.last)
	}
	f.offset = tail.Next
	if onOtherController(tail.Info) {
		f.offset = 0 // the next copy may fill a gap
	}
	for _, e := range tail.Events {
		switch b := e.Body.(type) {
		case event.RunStarted:
			f.done = nil
		case event.ChangeStarted:
			f.changed = f.changed || !b.Change.Asks // a question changes nothing
		case event.RunDone:
			f.done = &b
		}
		f.last = e
		if err := f.sink.Handle(ctx, e); err != nil {
			return tail.Info, err
		}
	}
	if f.awaitsRestart(tail.Info) {
		f.offset = 0 // another controller's copy may replace the journal
	}
	return tail.Info, nil
}

// awaitsRestart reports whether the run has recently restarted the machine that it runs on, and this follower will see
// its next process. Such a run first asks for a resume in its metadata, and then emits HandedOver as its last event.
func (f *follower) awaitsRestart(run journal.Info) bool {
	const rebootTimeout = restartWithin
	silentFor := f.c.Now().Sub(f.last.Time)
	resumeRequest := run.HandedOver
	lastEvent, hasLastEvent := f.last.Body.(event.HandedOver)
	if !hasLastEvent { // A migrated container is stopped before the run can write that event.
		resumesAtBoot := resumeRequest != nil && resumeRequest.Unit // through a systemd unit
		return run.Ended == nil && resumesAtBoot && silentFor < containerMigrationTimeout
	}
	if restartsOwnMachine := lastEvent.Restart != ""; !restartsOwnMachine || silentFor >= rebootTimeout {
		return false
	}
	isLocalRun := run.Remote == nil
	if isLocalRun && resumeRequest != nil { // this machine will resume it, in the local journal
		return true
	}
	mayResumeElsewhere := !isLocalRun || run.Schedule != "" // any controller may take over a scheduled run
	return mayResumeElsewhere && f.readsNodes()
}
