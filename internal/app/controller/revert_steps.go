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

// Suppose that an upgrade has failed and left pve2 drained. The run's journal still has the pending undos, such as moving the
// guests back, and `pxrun release pve2` runs them. This file is the sequence of that command on one site.
//
// A Selection is the command's arguments: hosts, run IDs or --all. The chosen undos are the pending ones that match it.

// revertOnSite connects to one site and runs the chosen undos. allPending serves only to detect mistyped arguments. It
// returns the orphans: the nodes that stay drained because their undos are in no journal.
func (c *Controller) revertOnSite(
	ctx context.Context, store *journal.Store, r Request, selection Selection, allPending, chosen []event.Pending,
) (_ []orphanedDrain, err error) {
	r.SecretsOf = NoRunbooks() // only the inventory's secrets are required
	// Load the site without the request's arguments and script. The session keeps them for the runbooks that declare undos.
	siteOnly := r
	siteOnly.Arguments, siteOnly.Script = nil, Script{}
	doc, err := c.Load(ctx, siteOnly, WithSecrets)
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

func (s *session) revertChosen(
	ctx context.Context, store *journal.Store, selection Selection, chosen []event.Pending,
) ([]orphanedDrain, error) {
	// 1. Drop the undos that another controller has run in the meantime.
	chosen, err := s.stillPending(ctx, store, selection, runsOf(chosen))
	if err != nil {
		return nil, err
	}

	// 2. Free the leases of dead runs, and wait for the work that the chosen runs have left running.
	if err := s.c.releaseDeadLeases(ctx, s.net, store, selection.affectedHosts(store, s.doc.Site, chosen)); err != nil {
		return nil, err
	}
	if err := s.awaitRuns(ctx, store, runsOf(chosen)); err != nil {
		return nil, err
	}

	// 3. Find the drained nodes, add the undos that other runs have for them, and wait for those runs too.
	scope, err := s.readScope(ctx, store, selection, chosen)
	if err != nil {
		return nil, err
	}
	if len(scope.undos)+len(scope.drained) == 0 {
		return nil, s.releaseOnlyJobs(ctx, store, selection)
	}
	addedRuns := except(runsOf(scope.undos), runsOf(chosen))
	if err := s.awaitRuns(ctx, store, addedRuns); err != nil {
		return nil, err
	}

	// 4. Run the undos that are safe, and then clean up.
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

// releaseOnlyJobs ends a command that has found nothing to revert. If there are no jobs either, it tells the user so.
func (s *session) releaseOnlyJobs(ctx context.Context, store *journal.Store, selection Selection) error {
	cleared, err := s.releaseJobs(ctx, store, selection)
	if err == nil && cleared == 0 {
		s.c.nothingLeft(selection)
	}
	return err
}

// releaseJobs removes the files of background jobs whose runs have ended, and counts these jobs.
func (s *session) releaseJobs(ctx context.Context, store *journal.Store, selection Selection) (int, error) {
	runs, err := store.List()
	if err != nil {
		return 0, err
	}
	allNodes := nodesOf(s.doc.Site)
	var namedHosts []string
	for _, h := range s.doc.Site.Hosts {
		if slices.Contains(selection.RunsAndHosts, h.Name) {
			namedHosts = append(namedHosts, h.Name)
		}
	}
	namedRuns := selection.runs(store)
	isAbandoned := abandoned(runs)
	if selection.All {
		return s.c.clearJobs(ctx, s.net, allNodes, isAbandoned)
	}

	// A host name selects the jobs of all runs on that host.
	clearedByHost, err := s.c.clearJobs(ctx, s.net, namedHosts, isAbandoned)
	if err != nil || len(namedRuns) == 0 {
		return clearedByHost, err
	}

	// A run ID selects that run's jobs on all nodes.
	isLeftByNamedRun := func(job detach.Left) bool { return slices.Contains(namedRuns, job.Run) && isAbandoned(job) }
	clearedByRun, err := s.c.clearJobs(ctx, s.net, allNodes, isLeftByNamedRun)
	return clearedByHost + clearedByRun, err
}
