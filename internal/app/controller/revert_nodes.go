package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// A node can be drained by several runs: for example, an upgrade fails, and a second upgrade fails on the same node.
// Each run has its own pending undos. `pxrun release` must run all of them, even if the user names only one run.
// readScope therefore widens the undos that the user has chosen:
//
//  1. It finds the drained nodes that the user means (readSelectedDrains).
//  2. It adds the undos of all other runs for these nodes (addSharedUndos).
//  3. It orders the undos as if one run had made the changes (inDrainOrder).
//  4. It refuses if an added undo would end somebody's manual work on a node (refuseReserved).
//
// The Subject of an undo is the host that it concerns.

// releaseScope lists the undos and nodes that `pxrun release` works on.
type releaseScope struct {
	// undos are in the order of their changes.
	undos []event.Pending
	// drained are the nodes that return to service, as they were before the release.
	drained []drainrecord.Facts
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
