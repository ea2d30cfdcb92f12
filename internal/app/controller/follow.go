package controller

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/summary"
)

// `pxrun runs follow` shows a run of another process, much like `tail -f` on its journal. It stops when that process is gone,
// unless the run has rebooted or migrated pxrun's own machine, so that a new process will resume it (awaitsRestart).
//
// It exits as the run's own command did. A run with no exit code in its record and no RunDone event was killed.

// Followed is how a run ended.
type Followed struct {
	// ID is set as soon as the run is known, even if following fails.
	ID string
	// Result is what the run's own command returned, as far as ExitCode is concerned.
	Result error
	// Killed says that the process went away before the run was over.
	Killed bool
}

// Follow streams the past and future events of a run's latest process to sink, until that process ends. It does not
// close the sink. word is the run ID as the user typed it; "" means the running run, or else the last. If r names a
// site, the run may belong to another controller.
func (c *Controller) Follow(ctx context.Context, r Request, word string, sink event.Sink) (Followed, error) {
	store, err := c.SiteStore(ctx, r)
	if err != nil {
		return Followed{}, err
	}
	f := &follower{c: c, store: store, sink: sink}
	local, named := namedRun(store, word)
	runsHere := named && isRunningHere(local)
	if hasSite := len(r.Files) > 0; hasSite && !runsHere {
		r.Lab = r.Lab || local.Lab
		err = c.withConnectedSite(ctx, r, func(s *session) error { return f.followOnNodes(ctx, s, word) })
		if err != nil || f.readsNodes() {
			return f.Followed, err
		}
		// withConnectedSite has skipped the function, because the site is a lab that has ended. Only the local journal is left.
	}
	err = f.follow(ctx, word)
	return f.Followed, err
}

// currentRun is the run that word names; without one the only run that is running, or else the last.
func currentRun(store *journal.Store, word string) (journal.Info, error) {
	if word == "" {
		runs, err := store.List()
		if err != nil {
			return journal.Info{}, err
		}
		var running []string
		for _, r := range runs {
			if r.State == journal.Running && store.InScope(r.ID) {
				word = r.ID
				running = append(running, strings.TrimSpace(r.ID+"  "+r.Runbook+"  "+r.Cluster))
			}
		}
		if len(running) > 1 {
			return journal.Info{}, Invalid("%d runs are in progress; specify one:\n  %s", len(running), strings.Join(running, "\n  "))
		}
	}
	id, err := store.Find(word)
	if err != nil {
		return journal.Info{}, WithJournalExitCode(err)
	}
	return store.Info(id)
}

// followOnNodes copies the run's record from the nodes to the local store, and follows it with a new copy for each poll.
func (f *follower) followOnNodes(ctx context.Context, s *session, word string) error {
	err := s.pullRecords(ctx, s.hostsWithRecords(), matchPartialID(word))
	if _, findErr := f.store.Find(word); findErr == nil { // The local copy will do if the nodes cannot be read.
		err = f.c.warnIfInconclusive(err)
	}
	if err != nil {
		return err
	}
	f.pull = func() error { return s.pullRecords(ctx, s.hostsWithRecords(), matchRunIDs(f.ID)) }
	return f.follow(ctx, word)
}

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

// result reconstructs the error with which the run's own command has ended.
func (f *follower) result(run journal.Info) error {
	switch {
	case run.Ended != nil && run.Ended.Exit != 0:
		return Exit(run.Ended.Exit)
	case f.done != nil:
		return Exit(recordedExit(*f.done))
	}
	code, advice := engine.ExitFailed, ""
	if f.startedChange {
		code = engine.ExitPartly
	}
	log := filepath.Join(f.store.Folder(run.ID), journal.StderrLog)
	if info, err := os.Stat(log); err == nil && info.Size() > 0 {
		advice = "\nThe run's last messages are in: " + log
	}
	if !run.Urgent && f.c.rejectUnresumable(run, Request{}) == nil {
		advice += "\nTo continue: pxrun resume " + run.ID + run.AdvisedPlace().Flags(true)
	}
	return Fail(code, fmt.Errorf("run %s ended without a result: its process was killed, or the machine that ran it is down or unreachable%s", run.ID, advice))
}

// recordedExit derives the exit code of a run whose record has none: one of another controller, or of an older version.
func recordedExit(done event.RunDone) int {
	status := done.Status
	if summary.Succeeded(status) {
		return engine.ExitDone
	}
	if status == event.Deferred {
		status = event.Refused
	}
	return engine.ExitCode(done.Summary, &engine.RunError{Status: status})
}
