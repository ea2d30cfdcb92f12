package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/inventory"
)

// This file implements `pxrun release`. A failed run can leave temporary changes in place, such as a drained node or
// Ceph's noout flag. Its journal has a pending undo (event.Pending) for each of them.
//
// Revert chooses the undos and groups them by site. revertOnSite waits for work that is still going on, and adds the
// undos of other runs for the same nodes. revertScope holds back the undos of unfit nodes, to which no guest may
// return, and runUndos runs the rest. A node that stays drained because its journal is lost is an orphan, and is
// returned to service by its drain record.

// Selection says which temporary changes to revert.
type Selection struct {
	Words []string // runs and hosts
	All   bool
	// Unfinished are the hosts that may return to service in the middle of an installation.
	Unfinished []string
	// Forget discards the pending undos of hooks and scripts without running them.
	Forget bool
}

// Revert undoes temporary changes that runs left behind. Without files in r it connects as those runs did.
func (c *Controller) Revert(ctx context.Context, r Request, selection Selection) error {
	store, err := c.loadStoreForRevert(ctx, r, selection)
	if err != nil {
		return err
	}
	pending, err := store.Pending()
	if err != nil {
		return err
	}
	if i := slices.Index(selection.Words, "last"); i >= 0 { // resolve it now: the release itself becomes the last run
		if id, err := store.Find("last"); err == nil {
			selection.Words = slices.Replace(slices.Clone(selection.Words), i, i+1, id)
		}
	}
	chosen := choosePending(store, pending, selection)
	if err := rejectActiveRuns(store, chosen); err != nil {
		return err
	}
	parts, err := c.releaseParts(store, r, selection, chosen)
	if err != nil {
		return err
	}
	if len(parts) == 0 {
		if err := selection.validateWords(store, store.PendingInScope(pending), nil); err != nil {
			return err
		}
		c.nothingLeft(selection)
		return nil
	}
	for _, part := range parts {
		if ctx.Err() != nil {
			break
		}
		site := r.withRecordedSite(part.site)
		orphans, failed := c.revertOnSite(ctx, store, site, selection, pending, part.chosen)
		err = errors.Join(err, failed)
		for _, orphan := range orphans {
			err = errors.Join(err, c.releaseOrphan(ctx, site, orphan))
		}
	}
	return cmp.Or(err, context.Cause(ctx))
}

// loadStoreForRevert returns the store, updated with the records of r's site. If the selected changes are in a lab, it
// reads only the lab.
func (c *Controller) loadStoreForRevert(ctx context.Context, r Request, selection Selection) (*journal.Store, error) {
	store, err := c.SiteStore(ctx, r)
	if err != nil {
		return nil, err
	}
	pending, err := store.Pending()
	if err != nil {
		return nil, err
	}
	runs := runsOf(choosePending(store, pending, selection))
	c.expectKeys(store, runs...)
	for _, word := range slices.Concat(selection.Words, runs) {
		r.Lab = r.Lab || isLabRun(store, word)
	}
	return c.Runs(ctx, r, "")
}

// isModuleUndo reports whether a module has made a temporary change, and no hook or script.
func isModuleUndo(p event.Pending) bool { return p.Undo.Origin == nil }

// subjectsOf lists the hosts that the temporary changes concern.
func subjectsOf(pending []event.Pending) (hosts []string) {
	for _, p := range pending {
		hosts = lists.AppendNew(hosts, p.Subject())
	}
	return hosts
}

func runsOf(pending []event.Pending) (runs []string) {
	for _, p := range pending {
		runs = lists.AppendNew(runs, p.Run)
	}
	return runs
}

// stillPending chooses again from the newest journals of the same runs: another controller may have continued or reverted them.
func (s *session) stillPending(ctx context.Context, store *journal.Store, selection Selection, runs []string) ([]event.Pending, error) {
	for _, id := range runs {
		if slices.ContainsFunc(s.reverted, func(m journal.Meta) bool { return m.ID == id }) {
			continue
		}
		info, err := s.syncJournal(ctx, store, id, matchRunIDs(id))
		if err != nil {
			return nil, err
		}
		s.reverted = append(s.reverted, info.Meta)
	}
	pending, err := store.Pending()
	return slices.DeleteFunc(choosePending(store, pending, selection), func(p event.Pending) bool { return !slices.Contains(runs, p.Run) }), err
}

// revertOnSite reverts the chosen temporary changes in a new run, so that the journal records the undos. It returns
// the drained nodes whose undos are in no journal.
func (c *Controller) revertOnSite(
	ctx context.Context, store *journal.Store, r Request, selection Selection, allPending, chosen []event.Pending,
) (_ []orphanedDrain, err error) {
	r.SecretsOf = []string{} // only the inventory's secrets are required
	site := r
	site.Arguments, site.Script = nil, Script{} // they are for the runbooks that declare undos
	doc, err := c.Load(ctx, site, true)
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
	if chosen, err = s.stillPending(ctx, store, selection, runsOf(chosen)); err != nil {
		return nil, err
	}
	// Free the leases of dead runs, which would block the release.
	if err := c.reclaim(ctx, s.net, store, selection.affectedHosts(store, doc.Site, chosen)); err != nil {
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
			c.nothingLeft(selection)
		}
		return nil, err
	}
	others := lists.Filter(runsOf(scope.undos), func(run string) bool { return !slices.Contains(runsOf(chosen), run) })
	if err := s.awaitRuns(ctx, store, others); err != nil {
		return nil, err
	}
	orphans, err := s.revertScope(ctx, store, selection, scope)
	if err == nil {
		_, err = s.releaseJobs(ctx, store, selection)
	}
	return orphans, err
}

// awaitRuns waits for the reboots and jobs that runs have left running.
func (s *session) awaitRuns(ctx context.Context, store *journal.Store, runs []string) error {
	if len(runs) == 0 {
		return nil
	}
	cut, err := cutOff(store, runs)
	if err != nil {
		return err
	}
	if err := s.awaitNodes(ctx, runs, cut, releaseWithin); err != nil {
		return err
	}
	return s.awaitJobs(ctx, nodesOf(s.doc.Site), runs, releaseWithin)
}

// revertScope runs the undos that are safe, and then checks the nodes.
func (s *session) revertScope(ctx context.Context, store *journal.Store, selection Selection, scope releaseScope) ([]orphanedDrain, error) {
	if selection.Forget {
		return s.runUndos(ctx, selection, scope, nil)
	}
	unfit, err := s.findUnfit(ctx, store, scope, selection.Unfinished)
	if err != nil {
		return nil, err
	}
	scope.undos = s.addMissingGuestStarts(ctx, scope, unfit)
	permitted, withheld := unfit.split(scope)
	if err := s.secureNextBoots(ctx, lists.Filter(permitted, func(p event.Pending) bool { return !unfit.has(p.Subject()) })); err != nil {
		return nil, err
	}
	if len(permitted) > 0 {
		return s.runUndos(ctx, selection, scope, unfit)
	}
	found, err := s.verifyRelease(ctx, scope, withheld, unfit)
	if len(unfit) == 0 {
		return found.orphans, err
	}
	lines := lists.Map(found.left, func(u module.Undo) string { return u.Describe() })
	s.c.View.Warn("Left in place: " + strings.Join(lines, "; ") + ".")
	return found.orphans, Fail(engine.ExitRefused, errors.Join(unfit.err(), err))
}

// runUndos runs or forgets the permitted undos in a recorded run, and then verifies the nodes.
func (s *session) runUndos(ctx context.Context, selection Selection, scope releaseScope, unfit unfitNodes) ([]orphanedDrain, error) {
	c, site := s.c, s.doc.Site
	meta := journal.Meta{
		Command: "release", Runbook: "release", Cluster: clusterOfPending(site, scope.undos), Version: c.Version, Controller: c.Owner, Lab: s.req.Lab,
	}
	if _, err := s.begin(meta, &Interrupts{}); err != nil {
		return nil, err
	}
	undoOrForget := s.engine.Undo
	if selection.Forget {
		undoOrForget = s.engine.Forget
	}
	began := c.Now()
	permitted, withheld := unfit.split(scope)
	kept, err := undoOrForget(ctx, site, permitted) // kept are the undos that are still pending
	if len(kept) > 0 && !selection.Forget && !slices.ContainsFunc(kept, isModuleUndo) {
		err = fmt.Errorf("%w\nFix the cause and repeat this command. Or revert the change manually, and then run: pxrun release --forget %s%s",
			err, strings.Join(subjectsOf(kept), " "), c.Hint(s.req))
	}
	found, incomplete := s.verifyRelease(ctx, scope, slices.Concat(withheld, kept), unfit)
	err = errors.Join(unfit.err(), err, incomplete)
	done := event.RunDone{Status: event.Changed, Duration: c.Now().Sub(began), Summary: event.Summary{Left: found.left, Refused: unfit.refusals()}}
	if err != nil {
		done.Status, done.Reason = event.Failed, err.Error()
	}
	err = errors.Join(err, s.bus.Emit(ctx, "", "", done))
	revertedSome := len(kept) < len(permitted)
	if err != nil && revertedSome && ctx.Err() == nil {
		err = Fail(engine.ExitPartly, err)
	}
	return found.orphans, err
}

// releaseJobs removes the files of finished background jobs: on the named hosts, and for the named runs on all nodes.
func (s *session) releaseJobs(ctx context.Context, store *journal.Store, selection Selection) (int, error) {
	runs, err := store.List()
	if err != nil {
		return 0, err
	}
	all := nodesOf(s.doc.Site)
	var named []string
	for _, h := range s.doc.Site.Hosts {
		if slices.Contains(selection.Words, h.Name) {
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

func nodesOf(site *inventory.Site) (names []string) {
	for _, h := range site.Hosts {
		if h.Node != nil {
			names = append(names, h.Name)
		}
	}
	return names
}

func (c *Controller) nothingLeft(selection Selection) {
	if selection.Forget {
		c.View.Info("Nothing to forget: no hook or script has a matching pending undo.")
		return
	}
	if selection.All {
		c.View.Info("Nothing is left in place.")
		return
	}
	c.View.Info("Nothing is left in place for " + strings.Join(selection.Words, ", ") + ".")
}
