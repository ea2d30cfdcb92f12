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
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/inventory"
)

// A failed run can leave temporary changes in place, such as a drained node or Ceph's noout flag. Its journal has a pending undo
// (event.Pending) for each of them, which `pxrun release` runs, site by site. No guest may return to an unfit node, so the undos
// are split into permitted ones, which run, and withheld ones, which stay pending.
//
// Afterwards, verifyRelease reads the nodes again. A remainder is a part of a drain that is still in effect, such as a guest that
// has not returned. If the node still has its drain record, it is an orphan: its undos were in a lost journal, and releaseOrphan
// finishes the work from that record. Otherwise a remainder is an error.

// Selection says which temporary changes to revert.
type Selection struct {
	RunsAndHosts []string // the command's arguments: run IDs and host names
	All          bool
	// Unfinished are the hosts that may return to service in the middle of an installation or of manual work.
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
	if i := slices.Index(selection.RunsAndHosts, "last"); i >= 0 { // resolve it now: the release itself becomes the last run
		if id, err := store.Find("last"); err == nil {
			selection.RunsAndHosts = slices.Replace(slices.Clone(selection.RunsAndHosts), i, i+1, id)
		}
	}
	chosen := choosePending(store, pending, selection)
	if err := rejectActiveRuns(store, chosen); err != nil {
		return err
	}
	groups, err := c.groupUndosBySite(store, r, selection, chosen)
	if err != nil {
		return err
	}
	if len(groups) == 0 { // there is no site to connect to
		if err := selection.validateWords(store, store.PendingInScope(pending), nil); err != nil {
			return err
		}
		c.nothingLeft(selection)
		return nil
	}
	for _, group := range groups {
		if ctx.Err() != nil {
			break
		}
		siteRequest := r.withRecordedSite(group.site)
		// Only the group's undos run. The list of all pending undos serves to detect mistyped arguments.
		orphans, failed := c.revertOnSite(ctx, store, siteRequest, selection, pending, group.chosen)
		err = errors.Join(err, failed)
		for _, orphan := range orphans {
			err = errors.Join(err, c.releaseOrphan(ctx, siteRequest, orphan))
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
	runs := runsOf(choosePending(c.ScopeUndos(store, r), pending, selection))
	c.expectKeyLogins(store, runs...) // a booting node may refuse SSH keys, which must not cause a password prompt
	for _, word := range slices.Concat(selection.RunsAndHosts, runs) {
		r.Lab = r.Lab || isLabRun(store, word)
	}
	const anyRun = ""
	if store, err = c.FetchRuns(ctx, r, anyRun); err != nil {
		return nil, err
	}
	return c.ScopeUndos(store, r), nil
}

// isModuleUndo reports whether a module has registered the undo. Only the undos of hooks and scripts have an Origin.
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
	c.View.Info("Nothing is left in place for " + strings.Join(selection.RunsAndHosts, ", ") + ".")
}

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
) (_ []orphanedDrain, err error) {
	// 1. Drop the undos that another controller has run in the meantime.
	chosen, err = s.stillPending(ctx, store, selection, runsOf(chosen))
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
	hadIgnoredGuests, haErr := s.returnIgnoredGuests(ctx, store, selection)
	defer func() { err = errors.Join(err, haErr) }() // The other changes are reverted nevertheless.

	// 3. Find the drained nodes, add the undos that other runs have for them, and wait for those runs too.
	scope, err := s.readScope(ctx, store, selection, chosen)
	if err != nil {
		return nil, err
	}
	scope.guestsDown, scope.withGuestsDown = s.findGuestsDown(ctx, store, selection, scope)
	if len(scope.undos)+len(scope.drained)+len(scope.withGuestsDown) == 0 {
		return nil, s.releaseOnlyJobs(ctx, store, selection, hadIgnoredGuests)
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

// releaseOnlyJobs ends a command that has found no undo. If there were no jobs or ignored guests either, it tells the user so.
func (s *session) releaseOnlyJobs(ctx context.Context, store *journal.Store, selection Selection, hadIgnoredGuests bool) error {
	cleared, err := s.releaseJobs(ctx, store, selection)
	if err == nil && cleared == 0 && !hadIgnoredGuests {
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

// revertScope runs the undos that are safe, and then checks the nodes.
func (s *session) revertScope(ctx context.Context, store *journal.Store, selection Selection, scope releaseScope) ([]orphanedDrain, error) {
	if selection.Forget { // --forget only discards the undos, so no node has to be fit
		return s.runUndos(ctx, selection, scope, nil)
	}
	unfit, err := s.findUnfit(ctx, store, scope, selection)
	if err != nil {
		return nil, err
	}
	permitted, withheld := unfit.split(scope)
	// A node must not return to service if its next boot would use a kernel that is known to be bad.
	ofFitNodes := lists.Filter(permitted, func(p event.Pending) bool { return !unfit.has(p.Subject()) })
	if err := s.secureNextBoots(ctx, ofFitNodes); err != nil {
		return nil, err
	}
	if len(permitted) > 0 || len(scope.withGuestsDown) > 0 {
		return s.runUndos(ctx, selection, scope, unfit)
	}
	// No undo can run, so no run is recorded. Only report what remains on the nodes.
	found, err := s.verifyRelease(ctx, scope, withheld, unfit)
	if len(unfit) == 0 {
		return found.orphans, err
	}
	lines := lists.Map(found.left, module.Undo.Describe)
	s.c.View.Warn("Left in place: " + strings.Join(lines, "; ") + ".")
	return found.orphans, Fail(engine.ExitRefused, errors.Join(unfit.err(), err))
}

// runUndos runs or forgets the permitted undos in a recorded run, and then verifies the nodes.
func (s *session) runUndos(ctx context.Context, selection Selection, scope releaseScope, unfit unfitNodes) ([]orphanedDrain, error) {
	c, site := s.c, s.doc.Site
	meta := journal.Meta{
		Command: "release", Runbook: "release", Cluster: clusterOfHosts(site, slices.Concat(subjectsOf(scope.undos), scope.withGuestsDown)),
		Version: c.Version, Controller: c.Owner, Lab: s.req.Lab,
	}
	if _, err := s.begin(ctx, meta, &Interrupts{}); err != nil {
		return nil, err
	}
	undoOrForget := s.engine.Undo
	if selection.Forget {
		undoOrForget = s.engine.Forget
	}
	began := c.Now()
	permitted, withheld := unfit.split(scope)
	failedUndos, err := undoOrForget(ctx, site, permitted)
	// Only the undos of hooks and scripts can be forgotten, so only they get this advice.
	if len(failedUndos) > 0 && !selection.Forget && !slices.ContainsFunc(failedUndos, isModuleUndo) {
		err = fmt.Errorf("%w\nFix the cause and repeat this command. Or revert the change manually, and then run: pxrun release --forget %s%s",
			err, strings.Join(subjectsOf(failedUndos), " "), c.Hint(s.req))
	}
	var down []module.GuestDown
	var guestsErr error
	nodes := lists.AppendNew(lists.Map(scope.drained, func(f drainrecord.Facts) string { return f.Node }), scope.withGuestsDown...)
	if _, locked := errors.AsType[*engine.LockedError](err); len(nodes) > 0 && !locked && ctx.Err() == nil {
		down, guestsErr = s.engine.CloseGuests(ctx, site, nodes)
	}
	found, verifyErr := s.verifyRelease(ctx, scope, slices.Concat(withheld, failedUndos), unfit)
	err = errors.Join(unfit.err(), err, verifyErr, guestsErr)

	// The engine has run no runbook, so the controller ends the run itself.
	summary := event.Summary{Left: found.left, Refused: unfit.refusals(), Down: down}
	done := event.RunDone{Status: event.Changed, Duration: c.Now().Sub(began), Summary: summary}
	if err != nil {
		done.Status, done.Reason = event.Failed, err.Error()
	}
	err = errors.Join(err, s.bus.Emit(ctx, "", "", done))
	stillDown := lists.Map(down, func(d module.GuestDown) int { return d.ID })
	revertedSome := len(failedUndos) < len(permitted) || !lists.ContainsAll(stillDown, scope.guestsDown)
	switch {
	case err == nil, ctx.Err() != nil:
	case revertedSome, len(unfit) == 0 && guestsErr != nil:
		err = Fail(engine.ExitPartly, err)
	case len(permitted) == 0 && len(unfit) > 0:
		err = Fail(engine.ExitRefused, err)
	}
	return found.orphans, err
}

// clusterOfHosts is the cluster that some hosts are in; "" unless there is exactly one.
func clusterOfHosts(site *inventory.Site, hosts []string) string {
	cluster := ""
	for i, name := range hosts {
		h, _ := site.Host(name)
		if i > 0 && h.Cluster != cluster {
			return ""
		}
		cluster = h.Cluster
	}
	return cluster
}

// releaseRunbook returns nodes to service by their drain records, and needs no journal.
const releaseRunbook = "release_nodes"

type leftovers struct {
	// left are the temporary changes that are still in effect.
	left []module.Undo
	// orphans are nodes whose drain record has outlived all known undos, because the journal of a run is lost.
	orphans []orphanedDrain
}

type orphanedDrain struct {
	node    inventory.Host
	remains []drainrecord.Remainder
}

func (l *leftovers) add(u module.Undo) {
	if !slices.ContainsFunc(l.left, func(v module.Undo) bool { return v.About == u.About && v.Describe() == u.Describe() }) {
		l.left = append(l.left, u)
	}
}

// verifyRelease reads the drained nodes again. kept are the undos that are still pending, and unfit the nodes that were
// refused. The caller already reports both as failures, so only the other nodes can become orphans or cause an error.
func (s *session) verifyRelease(ctx context.Context, scope releaseScope, kept []event.Pending, unfit unfitNodes) (found leftovers, failed error) {
	for _, p := range kept {
		found.add(p.Left())
	}
	for _, before := range scope.drained {
		if before.Record == nil || ctx.Err() != nil {
			continue
		}
		node, _ := s.doc.Site.Host(before.Node)
		record := *before.Record
		record.Node = node.Name                                                  // a damaged record has no name
		remains, err := record.ReadRemainders(ctx, s.together(node), s.net.Conn) // together lists the nodes of the node's cluster
		switch {
		case unfit.has(node.Name), slices.Contains(subjectsOf(kept), node.Name): // the release has failed already
		case err != nil:
			failed = errors.Join(failed, fmt.Errorf("cannot check whether %s is in service: %w", node.Name, err))
		case len(remains) == 0: // the node is in service
		case drainrecord.ReadFacts(ctx, node.Name, s.net.Conn).Record != nil:
			found.orphans = append(found.orphans, orphanedDrain{node, remains})
		default:
			for _, r := range remains {
				failed = errors.Join(failed, fmt.Errorf("%s, although its undo has run\n  to revert manually, on %s: %s", r.State, node.Name, r.Command))
			}
		}
		for _, r := range remains {
			found.add(module.Undo{Host: node.Name, About: node.Name, Summary: r.State, State: r.State, ByHand: r.Command})
		}
	}
	return found, failed
}

// releaseOrphan returns a node to service for which no journal has the undos.
func (c *Controller) releaseOrphan(ctx context.Context, site Request, orphan orphanedDrain) error {
	name := orphan.node.Name
	states := lists.Map(orphan.remains, func(r drainrecord.Remainder) string { return r.State })
	c.View.Info(fmt.Sprintf("No journal has the undos for these changes: %s. Applying %s to %s.", strings.Join(states, "; "), releaseRunbook, name))
	r := Request{
		Files: site.Files, VarFiles: site.VarFiles, Vars: site.Vars, Lab: site.Lab, Accept: site.Accept,
		Runbook: releaseRunbook, Cluster: orphan.node.Cluster, Limit: []string{name}, AutoApprove: true,
	}
	doc, err := c.Load(ctx, r, WithSecrets)
	if err != nil {
		return err
	}
	if !runbookInfo(doc, releaseRunbook).BuiltIn { // the site's runbook may do anything, so it needs an approval
		return Fail(engine.ExitRefused, fmt.Errorf("%s is still out of service, and the site has its own runbook %s\n"+
			"Fix: pxrun apply %[2]s --limit %[1]s%[3]s", name, releaseRunbook, c.Hint(site)))
	}
	_, err = c.Apply(ctx, r, &Interrupts{})
	return err
}
