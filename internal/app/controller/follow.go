package controller

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// `pxrun runs follow` shows a run of another process. This file finds the run, and connects to the site's nodes if the run may
// be on another controller. The type follower then polls the run's journal.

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
