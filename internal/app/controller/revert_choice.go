package controller

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// This file turns the arguments of `pxrun release` (Selection.RunsAndHosts) into the pending undos to run:
//
//   - A run ID selects the undos of that run, whichever site it belongs to.
//   - A host name selects the undos that concern the host, and --all selects all undos. Both apply only to the runs of
//     the current site (store.InScope).
//   - --forget narrows the selection to the undos of hooks and scripts.
//
// A node can be drained by several runs, such as two failed upgrades. The undos of all of them must run, even if the user names
// only one, so readScope widens the choice. The Subject of an undo is the host that it concerns.

// choosePending returns the selected undos.
func choosePending(store *journal.Store, pending []event.Pending, selection Selection) []event.Pending {
	if selection.Forget {
		pending = slices.DeleteFunc(slices.Clone(pending), isModuleUndo)
	}
	if selection.All {
		return lists.Filter(pending, func(p event.Pending) bool {
			return store.InScope(p.Run) || slices.Contains(selection.runs(store), p.Run)
		})
	}
	return lists.Filter(pending, func(p event.Pending) bool { return selection.namesUndo(store, p) })
}

// namesUndo reports whether an argument names the run or the host of an undo.
func (selection Selection) namesUndo(store *journal.Store, p event.Pending) bool {
	for _, word := range selection.RunsAndHosts {
		id, err := store.Find(word)
		if isRun := err == nil; isRun && (id == p.Run || listsDrain(store, id, p)) {
			return true
		}
		if matchesUndo(p, word) && store.InScope(p.Run) {
			return true
		}
	}
	return false
}

// matchesUndo reports whether a command-line argument names the host or ID of a pending undo.
func matchesUndo(p event.Pending, word string) bool {
	return p.Subject() == word || strings.HasPrefix(p.ID, word+"/")
}

// listsDrain reports whether p is the drain of an earlier run that the summary of run lists as left in place. That happens
// if run found the node already drained. The user who has read that summary expects the run's ID to select the drain.
func listsDrain(store *journal.Store, run string, p event.Pending) bool {
	if !isDrain(p) {
		return false
	}
	record, err := store.Load(run)
	if err != nil || p.Since.After(record.History.Last) {
		return false
	}
	listed := slices.ContainsFunc(record.History.Summary.Left, func(u module.Undo) bool {
		return u.About == p.Subject() && slices.Equal(u.Command.Argv, p.Undo.Command.Argv)
	})
	earlier, err := store.Info(p.Run)
	return listed && err == nil && sameMachines(earlier.Meta, record.Meta)
}

// validateWords rejects arguments that name no run, host or pending undo. Otherwise a typo would revert nothing and
// look like a success. site is nil if no site was loaded.
func (selection Selection) validateWords(store *journal.Store, pending []event.Pending, site *inventory.Site) error {
	for _, word := range selection.RunsAndHosts {
		if _, err := store.Find(word); err == nil || slices.ContainsFunc(pending, func(p event.Pending) bool { return matchesUndo(p, word) }) {
			continue
		}
		if site == nil {
			return Invalid("no temporary changes were found for %s, and no run has that ID. "+
				"If you meant a host, specify the site's files with -i\nSee: pxrun release", word)
		}
		if _, ok := site.Host(word); !ok {
			return Invalid("%s is neither a run nor a host of the site\nSee: pxrun release", word)
		}
	}
	return nil
}

// rejectActiveRuns fails if a chosen undo belongs to a run that is still running.
func rejectActiveRuns(store *journal.Store, chosen []event.Pending) error {
	runs, err := store.List()
	if err != nil {
		return err
	}
	for _, r := range runs {
		// Remote marks a copy of another controller's journal, and Diverged that a local resume has written to that copy.
		runsHere := r.State == journal.Running && (r.Remote == nil || r.Remote.Diverged)
		if runsHere && slices.ContainsFunc(chosen, func(p event.Pending) bool { return p.Run == r.ID }) {
			return Fail(engine.ExitRefused, fmt.Errorf("run %s is still running and will revert its own temporary changes\nSee: pxrun runs", r.ID))
		}
	}
	return nil
}

// affectedHosts lists the hosts on which a dead run may hold a lease. For a run ID or --all, these are all hosts of
// the site. Otherwise they are the selected hosts and the nodes of their clusters.
func (selection Selection) affectedHosts(store *journal.Store, site *inventory.Site, chosen []event.Pending) []string {
	words := slices.Clone(selection.RunsAndHosts)
	for _, p := range chosen {
		words = append(words, p.Undo.Host, p.Subject())
	}
	allHosts := selection.All || len(selection.runs(store)) > 0
	clusters := map[string]bool{}
	for _, h := range site.Hosts {
		if h.Cluster != "" && slices.Contains(words, h.Name) {
			clusters[h.Cluster] = true
		}
	}
	var hosts []string
	for _, h := range site.Hosts {
		if allHosts || clusters[h.Cluster] || slices.Contains(words, h.Name) {
			hosts = append(hosts, h.Name)
		}
	}
	return hosts
}

// runs are the IDs of the runs that the selection names.
func (selection Selection) runs(store *journal.Store) (ids []string) {
	for _, word := range selection.RunsAndHosts {
		if id, err := store.Find(word); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// siteUndos is what is to be reverted on one site.
type siteUndos struct {
	site   journal.Meta // how to load the site: only Files, VarFiles, Vars, Lab and Accept are set
	chosen []event.Pending
}

// groupUndosBySite lists the sites that `pxrun release` must connect to, each with its share of the chosen undos. The sites
// come from the journals, so that `pxrun release RUN` works in any folder. They are:
//
//  1. the site of each chosen undo, starting with the newest change;
//  2. the site of each run that the user has named, if that run may have left something besides its undos; with --all, that of each
//     recent run that has left a guest down;
//  3. failing both, the site on the command line, where a node may be drained although no journal says so.
//
// A lab and the real hosts count as different sites, so a change in one is never reverted in the other.
func (c *Controller) groupUndosBySite(
	store *journal.Store, req Request, selection Selection, chosen []event.Pending,
) ([]siteUndos, error) {
	runs, err := store.List()
	if err != nil {
		return nil, err
	}
	pending, err := store.Pending()
	if err != nil {
		return nil, err
	}
	var parts []siteUndos
	byID := map[string]journal.Info{}
	for _, r := range runs {
		byID[r.ID] = r
	}
	for _, p := range slices.Backward(chosen) {
		if req.Lab && !byID[p.Run].Lab && !c.InTest {
			return nil, Invalid("run %s changed real hosts, so --lab cannot be used: "+
				"omit --lab, or specify runs from the lab\nSee: pxrun release", p.Run)
		}
		parts = addSiteUndos(parts, req, byID[p.Run], p)
	}
	siteGiven := len(req.Files) > 0
	for _, id := range selection.runs(store) {
		run := byID[id]
		if run.OldLab {
			return nil, Invalid("run %s was started in a lab that no longer runs, so there is nothing to revert", id)
		}
		siteRecorded := len(run.Files) > 0
		if siteGiven || (siteRecorded && mayHaveLeftMore(run, pending, byID)) {
			parts = addSiteUndos(parts, req, run)
		}
	}
	for _, run := range runs {
		isRecent := run.Ended != nil && c.Now().Sub(run.Ended.At) < asfound.Relevance
		wasCutOff := c.wasCutOffRecently(run) && store.InScope(run.ID)
		if selection.All && !siteGiven && (wasCutOff || isRecent && mayHaveLeftGuestsDown(run)) && len(run.Files) > 0 && !run.OldLab && (run.Lab || !req.Lab) {
			parts = addSiteUndos(parts, req, run)
		}
	}
	if len(parts) == 0 && siteGiven {
		parts = addSiteUndos(parts, req, journal.Info{})
	}
	return parts, nil
}

// mayHaveLeftMore reports whether a run may have left something for which it has no undo: its lease and its jobs if it
// was killed, a guest that is down, or a drained node whose undo is in the journal of another run.
func mayHaveLeftMore(run journal.Info, pending []event.Pending, runsByID map[string]journal.Info) bool {
	drainsSameMachines := func(p event.Pending) bool { return isDrain(p) && sameMachines(runsByID[p.Run].Meta, run.Meta) }
	return run.State == journal.Interrupted || mayHaveLeftGuestsDown(run) || slices.ContainsFunc(pending, drainsSameMachines)
}

// mayHaveLeftGuestsDown includes an unfinished update, which may have crashed a guest since the run's last verdict.
func mayHaveLeftGuestsDown(run journal.Info) bool {
	end := run.Ended
	return end != nil && (end.GuestsDown || len(end.Upgraded) > 0 && end.Status != event.OK && end.Status != event.Changed)
}

// addSiteUndos finds or adds the entry for a run's site. It prepends undos, because the caller goes from the newest change to
// the oldest. The run's recorded files are used only if they still exist and the command line names none.
func addSiteUndos(parts []siteUndos, req Request, run journal.Info, undos ...event.Pending) []siteUndos {
	site := journal.Meta{Lab: run.Lab || req.Lab}
	if len(req.Files) == 0 && !slices.ContainsFunc(slices.Concat(run.Files, run.VarFiles), isMissingFile) {
		site.Files, site.VarFiles, site.Vars = run.Files, run.VarFiles, run.Vars
	}
	i := slices.IndexFunc(parts, func(p siteUndos) bool { return sameSite(p.site, site) })
	if i < 0 {
		i = len(parts)
		parts = append(parts, siteUndos{site: site})
	}
	parts[i].chosen = slices.Concat(undos, parts[i].chosen)
	parts[i].site.Accept = lists.AppendNew(parts[i].site.Accept, run.Accept...)
	return parts
}

func isMissingFile(file string) bool {
	_, err := os.Stat(file)
	return err != nil
}

// releaseScope lists the undos and nodes that `pxrun release` works on.
type releaseScope struct {
	// undos are in the order of their changes.
	undos []event.Pending
	// drained are the nodes that return to service, as they were before the release.
	drained []drainrecord.Facts
	// withGuestsDown are the nodes whose guests the closing step must start, even if no undo runs.
	withGuestsDown []string
	// guestsDown are the IDs of those guests.
	guestsDown []int
}

// readScope adds the drained nodes to the chosen undos, and the undos that other runs have pending for those nodes.
func (s *session) readScope(ctx context.Context, store *journal.Store, selection Selection, chosen []event.Pending) (releaseScope, error) {
	scope := releaseScope{undos: chosen}
	if selection.Forget { // the undos are only discarded, so no node returns to service
		return scope, nil
	}
	drained, err := s.readSelectedDrains(ctx, store, selection, chosen)
	scope.drained = drained
	if err != nil || len(drained) == 0 {
		return scope, err
	}
	undos, err := s.addSharedUndos(ctx, store, scope)
	if err != nil {
		return scope, err
	}
	scope.undos = inDrainOrder(undos)
	selectedByUser := slices.Concat(chosen, choosePending(store, undos, selection))
	return scope, refuseReserved(undos, selectedByUser)
}

// readSelectedDrains reads the drained nodes that the user has selected: with --all, by name, or through a run that has
// drained them. selection.RunsAndHosts are the command's arguments, each a host or a run ID.
func (s *session) readSelectedDrains(
	ctx context.Context, store *journal.Store, selection Selection, chosen []event.Pending,
) (drained []drainrecord.Facts, _ error) {
	runs := selection.runs(store)
	candidates := lists.Filter(nodesOf(s.doc.Site), func(node string) bool {
		selected := selection.All || slices.Contains(selection.RunsAndHosts, node)
		// Only its drain record tells which runs have drained a node, so all nodes of a selected run's cluster are read.
		return selected || hasDrain(chosen, node) || s.isInClusterOfRuns(store, node, runs)
	})
	facts := wait.All(candidates, 64, func(node string) drainrecord.Facts { return drainrecord.ReadFacts(ctx, node, s.net.Conn) })
	for _, f := range facts {
		named := slices.Contains(selection.RunsAndHosts, f.Node)
		selected := selection.All || named || slices.ContainsFunc(runs, f.Record.DrainedBy)
		hasDrainRecord := f.Record != nil
		stateUnknown := f.Silent && len(chosen) == 0 // the node does not respond, and no journal has an undo
		switch {
		case hasDrain(chosen, f.Node), selected && hasDrainRecord:
			drained = append(drained, f)
		case named && stateUnknown:
			return drained, Fail(engine.ExitUnreachable, fmt.Errorf("cannot check whether %s is in service: the node is not responding", f.Node))
		}
	}
	return drained, nil
}

// findGuestsDown returns the guests of the selected nodes that a run has stopped, or has found down, and their nodes.
func (s *session) findGuestsDown(ctx context.Context, store *journal.Store, selection Selection, scope releaseScope) (ids []int, nodes []string) {
	if selection.Forget {
		return nil, nil
	}
	for _, f := range lists.Filter(scope.drained, func(f drainrecord.Facts) bool { return f.Record != nil }) {
		for _, g := range f.Record.Guests {
			if g.DownWithNode() && !slices.Contains(f.Running, g.SID) {
				ids, nodes = append(ids, guest.Named(ha.Guest{SID: g.SID}).ID), lists.AppendNew(nodes, f.Node)
			}
		}
	}
	runs := selection.runs(store)
	for _, cluster := range s.doc.Site.Clusters {
		selected := lists.Filter(cluster.Nodes, func(node string) bool {
			return selection.All || slices.Contains(selection.RunsAndHosts, node) || s.isInClusterOfRuns(store, node, runs)
		})
		if len(selected) == 0 {
			continue
		}
		policy := s.c.AcceptedProblems(s.doc, Request{Cluster: cluster.Name, Accept: s.req.Accept})
		down, _ := verdict.Read(ctx, cluster.Nodes, s.net.Conn, policy) // status reports a record that cannot be read
		for _, v := range down {
			if v.Starts && slices.Contains(selected, v.Guest.Node) {
				ids, nodes = append(ids, v.Guest.ID), lists.AppendNew(nodes, v.Guest.Node)
			}
		}
	}
	return ids, nodes
}

func (s *session) isInClusterOfRuns(store *journal.Store, node string, runs []string) bool {
	host, _ := s.doc.Site.Host(node)
	for _, id := range runs {
		if info, err := store.Info(id); err == nil && info.Cluster == host.Cluster {
			return true
		}
	}
	return false
}

// addSharedUndos returns the undos of the scope, with those of all other runs for its nodes.
func (s *session) addSharedUndos(ctx context.Context, store *journal.Store, scope releaseScope) ([]event.Pending, error) {
	// The other runs may have begun on another controller, so first copy their journals from the nodes of the clusters.
	drainedNodes := Selection{RunsAndHosts: lists.Map(scope.drained, func(f drainrecord.Facts) string { return f.Node })}
	nodes := s.hostsWithRecords()
	nodes.Hosts = drainedNodes.affectedHosts(store, s.doc.Site, nil)
	if err := s.pullRecords(ctx, nodes, scope.hasNodeDrainedBy); err != nil && !isInconclusive(err) {
		return nil, err
	}
	isInScope := func(p event.Pending) bool { return s.belongsToRelease(store, scope, p) }
	pending, err := store.Pending()
	if err != nil {
		return nil, err
	}
	pending = lists.Filter(pending, isInScope)
	if err := rejectActiveRuns(store, pending); err != nil {
		return nil, err
	}
	// Another controller may have run some of these undos since.
	pending, err = s.stillPending(ctx, store, Selection{All: true}, runsOf(pending))
	return lists.Filter(pending, isInScope), err
}

// belongsToRelease reports whether an undo was chosen, or concerns one of the scope's drained nodes.
func (s *session) belongsToRelease(store *journal.Store, scope releaseScope, p event.Pending) bool {
	if !scope.drains(p.Subject()) {
		return slices.ContainsFunc(scope.undos, func(q event.Pending) bool { return sameUndo(p, q) })
	}
	// The node's name is not enough, since many sites have a pve1. The undo's run must be in a drain record, or have used
	// the same machines as a run that is already being reverted.
	info, err := store.Info(p.Run)
	if err != nil {
		return false
	}
	onSameMachines := func(m journal.Meta) bool { return m.ID == p.Run || sameMachines(m, info.Meta) }
	return scope.hasNodeDrainedBy(p.Run) || slices.ContainsFunc(s.runsToRevert, onSameMachines)
}

// refuseReserved keeps the release of one run from ending the manual work for which another run has reserved the node.
func refuseReserved(undos, chosen []event.Pending) error {
	for _, p := range undos {
		node := p.Subject()
		selected := slices.ContainsFunc(chosen, func(q event.Pending) bool { return sameUndo(p, q) })
		if p.ID == upgrade.HoldID(node) && !selected {
			return Fail(engine.ExitRefused, fmt.Errorf("run %s has reserved %s for manual work\nWhen the work is done: pxrun resume %[1]s", p.Run, node))
		}
	}
	return nil
}

func sameUndo(p, q event.Pending) bool {
	return p.Run == q.Run && p.ID == q.ID && p.Undo.Host == q.Undo.Host
}

func (scope releaseScope) drains(node string) bool {
	return slices.ContainsFunc(scope.drained, func(f drainrecord.Facts) bool { return f.Node == node })
}

func (scope releaseScope) hasNodeDrainedBy(run string) bool {
	return slices.ContainsFunc(scope.drained, func(f drainrecord.Facts) bool { return f.Record.DrainedBy(run) })
}

func isDrain(p event.Pending) bool { return p.ID == nodestate.DrainID(p.Undo.Host) }

func hasDrain(pending []event.Pending, node string) bool {
	return slices.ContainsFunc(pending, func(p event.Pending) bool { return p.ID == nodestate.DrainID(node) })
}

// inDrainOrder orders the pending undos of several runs that have drained the same node, for `pxrun release`.
//
// Undos are listed in the order of their changes, and run in reverse. If a hook makes a change before a drain, such as
// muting the monitoring, its undo must run after the node is back in service. With two runs A and B, the node is back
// only when the first drain is undone, so B's hook moves before that drain:
//
//	given:    hook A, drain A, hook B, drain B
//	returned: hook A, hook B, drain A, drain B
//
// All other undos keep their order.
func inDrainOrder(undos []event.Pending) (ordered []event.Pending) {
	for _, p := range undos {
		drainsNode := func(q event.Pending) bool { return isDrain(q) && q.Subject() == p.Subject() }
		ownDrain := func(q event.Pending) bool { return drainsNode(q) && q.Run == p.Run }
		// p precedes the drain of its own run if that drain exists, but the loop has not reached it yet.
		beforeOwnDrain := slices.ContainsFunc(undos, ownDrain) && !slices.ContainsFunc(ordered, ownDrain)
		ofHook := !isModuleUndo(p)
		if firstDrain := slices.IndexFunc(ordered, drainsNode); firstDrain >= 0 && ofHook && beforeOwnDrain {
			ordered = slices.Insert(ordered, firstDrain, p)
		} else {
			ordered = append(ordered, p)
		}
	}
	return ordered
}
