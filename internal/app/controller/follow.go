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
)

// `pxrun runs follow` shows a run of another process by polling its journal. If the run is on another controller, each
// poll first copies the run record from the nodes.

// How often a follower reads the local journal, and the records on the nodes.
const followLocal, followRemote = 150 * time.Millisecond, 3 * time.Second

// containerWithin is how long a follower waits if pxrun runs in a container that the run itself migrates.
const containerWithin = 5 * time.Minute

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
	runsHere := named && local.State == journal.Running && local.Remote == nil
	if len(r.Files) > 0 && !runsHere {
		r.Lab = r.Lab || local.Lab
		err = c.withSession(ctx, r, func(s *session) error {
			err := s.pullRecords(ctx, s.nodes(), matchPartialID(word))
			if _, findErr := store.Find(word); findErr == nil { // the local copy will do if the nodes cannot be read
				err = c.warnIfInconclusive(err)
			}
			if err != nil {
				return err
			}
			f.pull = func() error { return s.pullRecords(ctx, s.nodes(), matchRunIDs(f.ID)) }
			return f.follow(ctx, word)
		})
		followed := f.pull != nil // withSession skips the function for a lab that has ended
		if err != nil || followed {
			return f.Followed, err
		}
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
				word, running = r.ID, append(running, strings.TrimSpace(r.ID+"  "+r.Runbook+"  "+r.Cluster))
			}
		}
		if len(running) > 1 {
			return journal.Info{}, Invalid("%d runs are in progress; specify one:\n  %s", len(running), strings.Join(running, "\n  "))
		}
	}
	id, err := store.Find(word)
	if err != nil {
		return journal.Info{}, RecordError(err)
	}
	return store.Info(id)
}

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

func (f *follower) follow(ctx context.Context, word string) error {
	run, err := currentRun(f.store, word)
	if err != nil {
		return err
	}
	f.ID = run.ID
	if onOtherController(run) && f.pull == nil {
		return Invalid("run %s is on another controller, %s: specify its site with -i", run.ID, run.LastBy())
	}
	for {
		var pullErr error // nodes restart during a run, so this matters only once the last heartbeat has expired
		pause := followLocal
		if (onOtherController(run) || f.awaitsRestart(run)) && f.pull != nil {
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

// onOtherController reports whether only the nodes can say how a run continues: the local journal is a copy
// (Remote), its end has not been read (Closed), and no local resume has added to it (Diverged).
func onOtherController(run journal.Info) bool {
	return run.Remote != nil && !run.Remote.Closed && !run.Remote.Diverged
}

// forwardNewEvents sends the journal's new events to the sink.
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

// awaitsRestart reports whether the run has restarted its own machine, and its next process will be seen from here.
func (f *follower) awaitsRestart(run journal.Info) bool {
	last, announced := f.last.Body.(event.HandedOver)
	away := f.c.Now().Sub(f.last.Time)
	if !announced { // a container is stopped without notice, and is back soon
		hasBootUnit := run.HandedOver != nil && run.HandedOver.Unit
		return run.Ended == nil && hasBootUnit && away < containerWithin
	}
	resumesHere := run.HandedOver != nil && run.Remote == nil
	visibleOnNodes := f.pull != nil && (run.Schedule != "" || run.Remote != nil)
	return last.Restart != "" && (resumesHere || visibleOnNodes) && away < restartWithin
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
	if f.changed {
		code = engine.ExitPartly
	}
	log := filepath.Join(f.store.Folder(run.ID), journal.StderrLog)
	if info, err := os.Stat(log); err == nil && info.Size() > 0 {
		advice = "\nThe run's last messages are in: " + log
	}
	if !run.Urgent && f.c.rejectUnresumable(run, Request{}) == nil {
		advice += "\nTo continue: pxrun resume " + run.ID
	}
	return Fail(code, fmt.Errorf("run %s ended without a result: its process was killed, or the machine that ran it is down or unreachable%s", run.ID, advice))
}

// recordedExit derives the exit code of a run whose record has none: one of another controller, or of an older version.
func recordedExit(done event.RunDone) int {
	status := done.Status
	if isSuccess(status) {
		return engine.ExitDone
	}
	if status == event.Deferred {
		status = event.Refused
	}
	return engine.ExitCode(done.Summary, &engine.RunError{Status: status})
}
