package upgrade

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// With drain = "auto", a node whose update does not disturb guests is upgraded "in place": its
// guests keep running on it. decideDrain makes that decision, and this file carries it out:
//
//  1. In the plan, predictDrain shows the decision. Through Upgrade.KeepInPlace, the approval makes it binding.
//  2. In the run, planInPlace replaces the drain (type emptying). It still writes a drain record (type ledger), so that
//     pxrun can check after the upgrade that the same guests run.
//  3. Before the installation, refuseIfDrainNeeded checks that the update still needs no drain.
//
// Since no guest moves, less of the cluster is read before and after the upgrade. Anything unusual leads to a full read.

// predictDrain returns the forecast that tells the user whether the node will be drained or upgraded in place.
func (a drainArgs) predictDrain(ctx context.Context, t module.Target) ([]module.Change, error) {
	node := t.Host().Name
	c := module.Change{
		ID: node + "/drain", Host: node, Action: module.Run, Summary: "drain the running guests from " + node,
		Predicted: "the target nodes are chosen again when the node is drained",
		Apply:     rejectForecast,
	}
	work := a.decideDrain(t, nil) // without the drain record, to save a read
	if work.InPlace {             // the record can overturn this result: a node that is already drained stays drained
		drainRecord, err := readLedger(ctx, t, node)
		if err != nil {
			return nil, err
		}
		work = a.decideDrain(t, drainRecord)
	}
	switch {
	case work.InPlace:
		t.Upgrade().KeepInPlace(node)
		c.ID, c.Summary = inPlaceID(node), "record the guests and the health of "+node+"; no guest migrates"
		c.Predicted = "the guests and the health are read when the node's upgrade starts"
	case work.MayStay: // undecided until the packages are known
		c.Summary += " if its update requires a drain"
	}
	return []module.Change{c}, nil
}

// rejectForecast is the Apply of a forecast, which is shown in the plan but must never run.
func rejectForecast(context.Context, module.Target) error {
	return errors.New("a predicted change cannot be applied")
}

func inPlaceID(node string) string { return node + "/in-place" }

// planInPlace checks the gates, and returns the change that writes the drain record. If it has waited for a gate,
// guests may have moved meanwhile, and the caller must plan again.
func (e emptying) planInPlace(ctx context.Context, t module.Target) (_ []module.Change, waited bool, _ error) {
	t.Upgrade().KeepInPlace(e.node)
	if alreadyRecorded := e.old != nil && e.old.Run == t.Run(); alreadyRecorded {
		return nil, false, nil
	}
	timeoutDuringRun := e.gateWait(t, true) // unlike a plan, a run may wait longer for locked guests
	// These are the gates of a drain, except that StaysUp lets them count on the node's vote and Ceph daemons.
	refusals, waited, err := mayGoDown(ctx, t, e.node, gateOptions{
		Gate: "upgrade " + e.node + " without a drain", StaysUp: true, Settle: timeoutDuringRun, Policy: accept.PolicyOf(t),
		BackupWait: e.args.backupWait(t),
	})
	if err != nil {
		return nil, false, err
	}
	if len(refusals) > 0 {
		return nil, waited, refusals
	}
	writeRecord := e.note(e.inPlaceRecord(t.Run()))
	writeRecord.Summary = "leave the guests of " + e.node + " running: its update needs no drain"
	writeRecord.Impact.Routine = false // routine changes are hidden, but the user should see that there is no drain
	writeRecord.Undo.Summary = "delete the upgrade record of " + e.node
	writeRecord.Undo.State = e.node + " has a record of an unfinished upgrade"
	return []module.Change{writeRecord}, waited, nil
}

// inPlaceRecord returns a drain record in which every running guest stays on the node.
func (e emptying) inPlaceRecord(run string) ledger {
	record := ledger{Run: run, Node: e.node, Since: e.w.Now.Unix(), InPlace: true}
	if recordOfEarlierRun := e.old; recordOfEarlierRun != nil {
		record = *recordOfEarlierRun
		record.TakeOver(run)
	}
	var entries []ledgerGuest
	for _, g := range e.w.Guests {
		if runs, known := e.w.Runs(g); g.Node == e.node && known && runs {
			entries = append(entries, ledgerGuest{SID: g.SID(), Guest: g.String(), Fate: rolling.Stays, InPlace: true})
		}
	}
	return record.With(entries)
}

// refuseIfDrainNeeded refuses an installation that now requires a drain, although the approved plan showed none.
func refuseIfDrainNeeded(host, heading string, drainReasons []string) module.Refusals {
	if len(drainReasons) == 0 {
		return nil
	}
	return module.Refusals{{
		Host: host, Gate: heading, Want: "an approved drain", Look: "apt-get -s dist-upgrade",
		Saw: "the plan showed no drain, but the node's update now requires a drain: " + strings.Join(drainReasons, ", "),
		Fix: "apply the runbook again instead of resuming: the new plan shows the drain",
	}}
}

// readBeforeInPlace reads the guests and the state of HA, which the node's drain record will store. It returns nil if the caller
// must read the whole cluster. The unavailable nodes are being upgraded or have failed, and are not contacted.
func (a drainArgs) readBeforeInPlace(ctx context.Context, t module.Target, node string, unavailable []string) *world {
	if !a.beginsOrdinaryInPlace(ctx, t, node) {
		return nil
	}
	site, err := moves.ReadFrom(ctx, t, node)
	if err != nil || !slices.Contains(site.Names(), node) {
		return nil
	}
	// The gates need the whole cluster to decide how long they wait for a locked guest.
	if slices.ContainsFunc(site.Guests, func(g guest.Guest) bool { return g.Lock != "" }) {
		return nil
	}

	// Find out which guests really run.
	isAvailable := func(name string) bool { return site.Online(name) && !slices.Contains(unavailable, name) }
	site.Nodes = readRunningOn(ctx, t, lists.Filter(t.Cluster().Nodes, isAvailable))
	w := &world{Site: site, actor: node} // The actor is the node that runs the commands for the cluster.
	w.discountBackups(ctx, t)            // A VM whose QEMU runs only for a backup counts as stopped.
	if starting, err := w.readStartingGuests(ctx, t, node); err != nil || len(starting) > 0 {
		return nil
	}
	return w
}

// beginsOrdinaryInPlace reports whether the node's work can be done in place, the run expects no broken nodes, and the node has
// no drain record yet.
func (a drainArgs) beginsOrdinaryInPlace(ctx context.Context, t module.Target, node string) bool {
	workWithoutRecord := a.decideDrain(t, nil)
	if !workWithoutRecord.InPlace || t.Cluster() == nil || rollbacks.Tolerates(t).BrokenNodes {
		return false
	}
	record, err := readLedger(ctx, t, node)
	return err == nil && record == nil
}

// readBeforeReturn reads the cluster for a node's return to service.
func readBeforeReturn(ctx context.Context, t module.Target, node string, record *ledger) (*world, error) {
	if record.InPlace && t.Cluster() != nil {
		if w, suffices := readOnlyUpgradedNode(ctx, t, node, record); suffices {
			return w, nil
		}
	}
	unavailable := t.Block().Out()
	return look(ctx, t, node, unavailable)
}

// readOnlyUpgradedNode contacts no other node. That suffices unless Ceph fails to answer, or a guest has stopped or moved.
func readOnlyUpgradedNode(ctx context.Context, t module.Target, node string, record *ledger) (_ *world, suffices bool) {
	skippedNodes := lists.Without(t.Cluster().Nodes, node)
	w, err := look(ctx, t, node, skippedNodes)
	if err != nil {
		return nil, false
	}
	cephFailsToAnswer := w.silence != ""
	return w, !cephFailsToAnswer && w.runsAllGuestsOf(record, node)
}

// runsAllGuestsOf reports whether every guest of a record that still exists runs on the node.
func (w *world) runsAllGuestsOf(record *ledger, node string) bool {
	for _, g := range w.Guests {
		runs, _ := w.Runs(g)
		runsHere := runs && g.Node == node
		if _, recorded := record.Find(g.SID()); recorded && !runsHere {
			return false
		}
	}
	return true
}
