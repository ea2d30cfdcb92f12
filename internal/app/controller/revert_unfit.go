package controller

import (
	"context"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
)

// `pxrun release` runs pending undos, which move guests back to drained nodes. It first checks each node. A node is
// unfit if its package installation is unfinished, or if its API or tools are broken. The undos of an unfit node stay
// pending, except for those that the failed check permits, such as starting the guests that were stopped on the node.

// unfitNode is a node to which no guest may return. The checks return one without refusals for a fit node.
type unfitNode struct {
	name     string
	refusals module.Refusals
	// permits selects the undos of the node that run nevertheless; nil for none.
	permits func(event.Pending) bool
}

type unfitNodes []unfitNode

// findUnfit checks the nodes of a release. allowed are the nodes of --allow-unfinished.
func (s *session) findUnfit(ctx context.Context, store *journal.Store, scope releaseScope, allowed []string) (unfitNodes, error) {
	var events []event.Event
	for _, id := range runsOf(scope.undos) {
		record, err := store.Load(id)
		if err != nil {
			return nil, WithJournalExitCode(err)
		}
		events = append(events, record.Events...)
	}
	slices.SortStableFunc(events, func(a, b event.Event) int { return a.Time.Compare(b.Time) })
	nodes := lists.Filter(nodesOf(s.doc.Site), func(node string) bool {
		return scope.drains(node) || slices.Contains(subjectsOf(scope.undos), node)
	})
	checked := wait.All(nodes, 64, func(node string) unfitNode {
		n := s.checkFitness(ctx, node, events, allowed)
		if n.isRefused() {
			s.adviseRollback(ctx, store, n)
		}
		return n
	})
	return lists.Filter(checked, unfitNode.isRefused), nil
}

// checkFitness checks a node's installation, and then its API and tools. events are those of the runs being reverted.
func (s *session) checkFitness(ctx context.Context, node string, events []event.Event, allowed []string) (n unfitNode) {
	if !slices.Contains(allowed, node) {
		n = s.checkInstallation(ctx, node, events, allowed)
	}
	if !n.isRefused() {
		n = s.checkFunctions(ctx, node)
	}
	n.name = node
	return n
}

func (n unfitNode) isRefused() bool {
	return len(n.refusals) > 0
}

func (all unfitNodes) has(node string) bool {
	return slices.ContainsFunc(all, func(n unfitNode) bool { return n.name == node })
}

func (all unfitNodes) refusals() (refusals module.Refusals) {
	for _, n := range all {
		refusals = append(refusals, n.refusals...)
	}
	return refusals
}

func (all unfitNodes) err() error {
	if len(all) == 0 {
		return nil
	}
	return all.refusals()
}

// split separates the undos that run from those that stay pending.
func (all unfitNodes) split(scope releaseScope) (permitted, withheld []event.Pending) {
	for _, p := range scope.undos {
		if all.mayRun(p, scope) {
			permitted = append(permitted, p)
		} else {
			withheld = append(withheld, p)
		}
	}
	return permitted, withheld
}

func (all unfitNodes) mayRun(p event.Pending, scope releaseScope) bool {
	host := p.Subject()
	if n, unfit := lists.Find(all, func(n unfitNode) bool { return n.name == host }); unfit {
		return n.permits != nil && n.permits(p)
	}
	if scope.drains(host) { // a fit node returns to service, whatever the state of the others
		return true
	}
	// Any other temporary change may protect the whole run, so it stays until all nodes are fit.
	allNodesFit := len(all) == 0
	return allNodesFit
}

// adviseRollback adds the rollback command to the first refusal of an unfit node, if the node still has the old packages.
func (s *session) adviseRollback(ctx context.Context, store *journal.Store, n unfitNode) {
	f := drainrecord.ReadFacts(ctx, n.name, s.net.Conn)
	rolledBack := f.Upgrade.RolledBack > 0 && !f.Unfinished
	hasOldPackages := f.Upgrade.HasArchives
	if rolledBack || !hasOldPackages {
		return
	}
	if !f.Record.DrainedBy(f.Upgrade.Run) { // the node's last upgrade is unrelated to this drain
		return
	}
	arguments := []string{"run=" + f.Upgrade.Run}
	if record, err := store.Load(f.Upgrade.Run); err == nil {
		arguments = RollbackArguments(record)
	}
	command := rollbacks.Command + " --arg " + strings.Join(lists.Map(arguments, shellescape.Quote), " --arg ")
	if len(s.doc.Site.Clusters) > 1 {
		host, _ := s.doc.Site.Host(n.name)
		command += " --cluster " + host.Cluster
	}
	n.refusals[0].Fix = "roll the update back: " + command + s.c.Hint(s.req) + "\nor " + n.refusals[0].Fix
}
