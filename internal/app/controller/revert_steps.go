package controller

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/detach"
)

// `pxrun release` runs the pending undos that failed runs have left. On each site, it takes five steps:
//
//  1. Drop the undos that another controller has run in the meantime (stillPending).
//  2. Free the leases of dead runs (reclaim), and wait for their reboots and background jobs (awaitRuns).
//  3. Add the undos that other runs have for the same drained nodes (readScope), and wait for those runs too.
//  4. Run the undos that are safe (revertScope).
//  5. Remove the files of abandoned background jobs (releaseJobs).

// revertOnSite connects to one site and runs the chosen undos. allPending serves only to detect mistyped arguments. It
// returns the orphans: the nodes that stay drained because their undos are in no journal.
func (c *Controller) revertOnSite(
	ctx context.Context, store *journal.Store, r Request, selection Selection, allPending, chosen []event.Pending,
) (_ []orphanedDrain, err error) {
	r.SecretsOf = NoRunbooks() // only the inventory's secrets are required
	site := r
	site.Arguments, site.Script = nil, Script{} // they are for the runbooks that declare undos
	doc, err := c.Load(ctx, site, WithSecrets)
	if err != nil {
		return nil, err
	}
	if err := selection.validateWords(store, allPending, doc.Site); err != nil {
		return nil, err
	}
	s := &session{c: c, doc: doc, req: r, book: &engine.Runbook{Name: "release", Site: doc.Site}}
	defer func() { err = closeSession(s, err) }()
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	return s.revertChosen(ctx, store, selection, chosen)
}

// revertChosen performs the five steps in a connected session.
func (s *session) revertChosen(
	ctx context.Context, store *journal.Store, selection Selection, chosen []event.Pending,
) ([]orphanedDrain, error) {
	chosen, err := s.stillPending(ctx, store, selection, runsOf(chosen))
	if err != nil {
		return nil, err
	}
	if err := s.c.reclaim(ctx, s.net, store, selection.affectedHosts(store, s.doc.Site, chosen)); err != nil {
		return nil, err
	}
	if err := s.awaitRuns(ctx, store, runsOf(chosen)); err != nil {
		return nil, err
	}
	scope, err := s.readScope(ctx, store, selection, chosen)
	if err != nil {
		return nil, err
	}
	if len(scope.undos)+len(scope.drained) == 0 {
		cleared, err := s.releaseJobs(ctx, store, selection)
		if err == nil && cleared == 0 {
			s.c.nothingLeft(selection)
		}
		return nil, err
	}
	addedRuns := except(runsOf(scope.undos), runsOf(chosen))
	if err := s.awaitRuns(ctx, store, addedRuns); err != nil {
		return nil, err
	}
	orphans, err := s.revertScope(ctx, store, selection, scope)
	if err == nil {
		_, err = s.releaseJobs(ctx, store, selection)
	}
	return orphans, err
}

// stillPending fetches the newest journals of the runs, and returns their selected undos that are still pending. Another
// controller may have resumed or reverted these runs. s.runsToRevert lists the runs whose journals were fetched.
func (s *session) stillPending(ctx context.Context, store *journal.Store, selection Selection, runs []string) ([]event.Pending, error) {
	for _, id := range runs {
		if fetched := slices.ContainsFunc(s.runsToRevert, func(m journal.Meta) bool { return m.ID == id }); fetched {
			continue
		}
		info, err := s.syncJournal(ctx, store, id, matchRunIDs(id))
		if err != nil {
			return nil, err
		}
		s.runsToRevert = append(s.runsToRevert, info.Meta)
	}
	pending, err := store.Pending()
	return lists.Filter(choosePending(store, pending, selection), func(p event.Pending) bool { return slices.Contains(runs, p.Run) }), err
}

// awaitRuns waits for the reboots and jobs that runs have left running.
func (s *session) awaitRuns(ctx context.Context, store *journal.Store, runs []string) error {
	if len(runs) == 0 {
		return nil
	}
	interruptedChanges, err := cutOff(store, runs)
	if err != nil {
		return err
	}
	if err := s.awaitNodes(ctx, runs, interruptedChanges, releaseWithin); err != nil {
		return err
	}
	return s.awaitJobs(ctx, nodesOf(s.doc.Site), runs, releaseWithin)
}

// releaseJobs removes the files of background jobs whose runs have ended, and counts these jobs. A host name selects all
// such jobs on that host, and a run ID selects that run's jobs on all nodes.
func (s *session) releaseJobs(ctx context.Context, store *journal.Store, selection Selection) (int, error) {
	runs, err := store.List()
	if err != nil {
		return 0, err
	}
	all := nodesOf(s.doc.Site)
	var named []string
	for _, h := range s.doc.Site.Hosts {
		if slices.Contains(selection.RunsAndHosts, h.Name) {
			named = append(named, h.Name)
		}
	}
	ids := selection.runs(store)
	isAbandoned := abandoned(runs)
	if selection.All {
		return s.c.clearJobs(ctx, s.net, all, isAbandoned)
	}
	cleared, err := s.c.clearJobs(ctx, s.net, named, isAbandoned)
	if err != nil || len(ids) == 0 {
		return cleared, err
	}
	more, err := s.c.clearJobs(ctx, s.net, all, func(j detach.Left) bool { return slices.Contains(ids, j.Run) && isAbandoned(j) })
	return cleared + more, err
}
