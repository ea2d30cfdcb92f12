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

// unfitNode is a node to which no guest may return.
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

// split separates the undos that run from those that stay pending. An undo that belongs to no drained node may protect
// the whole run, so it waits for all nodes.
func (all unfitNodes) split(scope releaseScope) (permitted, withheld []event.Pending) {
	for _, p := range scope.undos {
		runs := len(all) == 0 || scope.drains(p.Subject())
		if n, unfit := lists.Find(all, func(n unfitNode) bool { return n.name == p.Subject() }); unfit {
			runs = n.permits != nil && n.permits(p)
		}
		if runs {
			permitted = append(permitted, p)
		} else {
			withheld = append(withheld, p)
		}
	}
	return permitted, withheld
}

// enablesRecovery selects the undos after which Ceph and HA recover from the loss of a node.
func enablesRecovery(p event.Pending) bool {
	return p.ID == p.Subject()+"/noout" || strings.HasPrefix(p.ID, p.Subject()+"/ha/")
}

// checkInstallation refuses a half upgraded node. The journals decide for a node that does not answer: guests would
// return to the node as soon as it is back.
func (s *session) checkInstallation(ctx context.Context, node string, events []event.Event, allowed []string) unfitNode {
	refusal := &module.Refusal{
		Host: node, Gate: "return " + node + " to service", Want: "no unfinished installation", Look: major.UnfinishedLook,
		Override: "--allow-unfinished " + strings.Join(append(slices.Clone(allowed), node), ","),
	}
	n := unfitNode{refusals: module.Refusals{refusal}}
	conn, err := s.net.Conn(ctx, node)
	if err != nil {
		run := findUnfinishedInstall(events, node)
		refusal.Saw = "the node is not responding, and its package installation in run " + run + " may not have finished"
		if run == "" {
			run = findUntestedInstall(events, node)
			refusal.Saw = "the node is not responding, so its functions cannot be tested after the update of run " + run
			refusal.Want = "a node that works with the update"
			n.permits = enablesRecovery
		}
		if run == "" {
			return unfitNode{}
		}
		refusal.Look, refusal.Fix = "pxrun runs show "+run, "bring the node back online, then: pxrun resume "+run
		return n
	}
	installation, err := upgrade.Unfinished(ctx, conn)
	refusal.Saw, refusal.Fix = installation.String(), installation.Remedy()
	switch {
	case err != nil:
		refusal.Saw = "cannot read the node's packages: " + err.Error()
	case refusal.Saw == "":
		return unfitNode{}
	case installation.Stage == major.Old: // no guest starts on a mix of two major versions
		n.permits = startsGuest
	}
	return n
}

// adviseRollback puts the rollback before the other fixes for a node, if the node has the old packages.
func (s *session) adviseRollback(ctx context.Context, store *journal.Store, n unfitNode) {
	if len(n.refusals) == 0 {
		return
	}
	f := drainrecord.ReadFacts(ctx, n.name, s.net.Conn)
	rolledBack := f.Upgrade.RolledBack > 0 && !f.Unfinished
	if rolledBack || !f.Upgrade.HasArchives || !f.Record.DrainedBy(f.Upgrade.Run) {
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
