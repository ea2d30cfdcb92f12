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
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/modules/upgrade"
)

// `pxrun release` runs pending undos, which move guests back to drained nodes. It first checks each node. A node is
// unfit if its package installation is unfinished, or if its API or tools are broken. The undos of an unfit node stay
// pending, except for harmless ones.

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
			return nil, RecordError(err)
		}
		events = append(events, record.Events...)
	}
	slices.SortStableFunc(events, func(a, b event.Event) int { return a.Time.Compare(b.Time) })
	nodes := lists.Filter(nodesOf(s.doc.Site), func(node string) bool {
		return scope.drains(node) || slices.Contains(subjectsOf(scope.undos), node)
	})
	checked := wait.All(nodes, 64, func(node string) (n unfitNode) {
		if !slices.Contains(allowed, node) {
			n = s.checkInstallation(ctx, node, events, allowed)
		}
		if len(n.refusals) == 0 {
			n = s.checkFunctions(ctx, node)
		}
		n.name = node
		s.adviseRollback(ctx, store, n)
		return n
	})
	return lists.Filter(checked, func(n unfitNode) bool { return len(n.refusals) > 0 }), nil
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
	// An undo that belongs to no drained node may protect the whole run, so it waits until all nodes are fit.
	return scope.drains(host) || len(all) == 0
}

// enablesRecovery selects the undos after which Ceph and HA recover from the loss of a node.
func enablesRecovery(p event.Pending) bool {
	return p.ID == p.Subject()+"/noout" || strings.HasPrefix(p.ID, p.Subject()+"/ha/")
}

// checkInstallation refuses a half upgraded node.
func (s *session) checkInstallation(ctx context.Context, node string, events []event.Event, allowed []string) unfitNode {
	refusal := &module.Refusal{
		Host: node, Gate: "return " + node + " to service", Want: "no unfinished installation", Look: major.UnfinishedLook,
		Override: "--allow-unfinished " + strings.Join(append(slices.Clone(allowed), node), ","),
	}
	conn, err := s.net.Conn(ctx, node)
	if err != nil {
		return checkInstallationInJournals(node, events, refusal)
	}
	n := unfitNode{refusals: module.Refusals{refusal}}
	installation, err := upgrade.Unfinished(ctx, conn)
	refusal.Saw, refusal.Fix = installation.String(), installation.Remedy()
	switch {
	case err != nil:
		refusal.Saw = "cannot read the node's packages: " + err.Error()
	case refusal.Saw == "": // nothing is unfinished
		return unfitNode{}
	case installation.Stage == major.Old: // guests may start, since the node does not yet mix two major versions
		n.permits = startsGuest
	}
	return n
}

// checkInstallationInJournals judges a node that does not respond, and completes refusal if the node is unfit. Such a
// node cannot be skipped, because guests would return to it as soon as it is back.
func checkInstallationInJournals(node string, events []event.Event, refusal *module.Refusal) unfitNode {
	n := unfitNode{refusals: module.Refusals{refusal}}
	run := findUnfinishedInstall(events, node)
	if run != "" {
		refusal.Saw = "the node is not responding, and its package installation in run " + run + " may not have finished"
	} else {
		if run = findUntestedInstall(events, node); run == "" {
			return unfitNode{}
		}
		refusal.Saw = "the node is not responding, so its functions cannot be tested after the update of run " + run
		refusal.Want = "a node that works with the update"
		n.permits = enablesRecovery
	}
	refusal.Look, refusal.Fix = "pxrun runs show "+run, "bring the node back online, then: pxrun resume "+run
	return n
}

// adviseRollback puts the rollback before the other fixes for a node, if the node has the old packages.
func (s *session) adviseRollback(ctx context.Context, store *journal.Store, n unfitNode) {
	if len(n.refusals) == 0 {
		return
	}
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
