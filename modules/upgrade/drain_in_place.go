package upgrade

import (
	"context"
	"errors"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/expect"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// With drain = "auto", a node whose update does not disturb guests is upgraded "in place", without a drain
// (drain_auto.go decides that). This file carries the decision through the run:
//
//  1. predictDrain shows it in the plan. expect.KeepInPlace commits the run to it.
//  2. planWithoutDrain replaces the drain during the run. It moves no guest, but still writes a drain record.
//  3. refuseIfDrainNeeded stops the installation if the update turns out to need a drain after all.

// predictDrain returns the forecast that stands for the drain, or for its omission, in a rolling block's plan.
func (a drainArgs) predictDrain(ctx context.Context, t module.Target) ([]module.Change, error) {
	node := t.Host().Name
	c := module.Change{
		ID: node + "/drain", Host: node, Action: module.Run, Summary: "drain the running guests from " + node,
		Predicted: "the target nodes are chosen again when the node is drained",
		Apply:     rejectForecast,
	}
	// Decide as if the node were in service. Only if that avoids the drain is the record worth reading, because a
	// node that is already drained cannot be upgraded in place.
	var noDrainRecord *ledger
	work := a.decideDrain(t, noDrainRecord)
	if work.InPlace {
		drainRecord, err := readLedger(ctx, t, node)
		if err != nil {
			return nil, err
		}
		work = a.decideDrain(t, drainRecord)
	}
	switch {
	case work.InPlace:
		expect.KeepInPlace(t, node)
		c.ID, c.Summary = inPlaceID(node), "record the guests and the health of "+node+"; no guest migrates"
		c.Predicted = "the guests and the health are read when the node's upgrade starts"
	case work.MayStay: // undecided until the packages are known
		c.Summary += " if its update requires a drain"
	}
	return []module.Change{c}, nil
}

// rejectForecast is the Apply of a change that only stands in a plan.
func rejectForecast(context.Context, module.Target) error {
	return errors.New("a predicted change cannot be applied")
}

func inPlaceID(node string) string { return node + "/in-place" }

// planWithoutDrain checks the gates, and returns the change that writes the drain record and the baseline. waited says
// that the gates did not pass at once.
func (e emptying) planWithoutDrain(ctx context.Context, t module.Target) (_ []module.Change, waited bool, _ error) {
	expect.KeepInPlace(t, e.node)
	existing := e.old                               // the drain record of an earlier attempt, or nil
	if existing != nil && existing.Run == t.Run() { // this run has already written it
		return nil, false, nil
	}
	const performing = true // the run, unlike its plan, may wait longer for locked guests
	// mayGoDown checks the gates of a drain. With StaysUp, they count on the node's vote and Ceph daemons. Settle is
	// how long they may take to pass.
	refusals, waited, err := mayGoDown(ctx, t, e.node, gateOptions{
		Gate: "upgrade " + e.node + " without a drain", StaysUp: true, Settle: e.gateWait(performing),
		Policy: e.args.gatePolicy(t),
	})
	if err != nil {
		return nil, false, err
	}
	if len(refusals) > 0 {
		return nil, waited, refusals
	}
	record := ledger{Run: t.Run(), Node: e.node, Since: e.w.Now.Unix(), InPlace: true}
	if existing != nil {
		record = *existing
		record.TakeOver(t.Run())
	}
	record.Elsewhere = e.elsewhere()             // the guests that run on other nodes
	c := e.note(record.With(e.inPlaceEntries())) // the change that writes the drain record
	c.Summary = "leave the guests of " + e.node + " running: its update needs no drain"
	c.Impact.Routine = false // routine changes are hidden, but the user should see that there is no drain
	c.Undo.Summary = "delete the upgrade record of " + e.node
	c.Undo.State = e.node + " has a record of an unfinished upgrade"
	return []module.Change{c}, waited, nil
}

// inPlaceEntries returns an entry of the drain record for each guest that runs on the node.
func (e emptying) inPlaceEntries() (entries []ledgerGuest) {
	for _, g := range e.w.Guests {
		if runs, known := e.w.Runs(g); g.Node == e.node && known && runs {
			entries = append(entries, ledgerGuest{SID: g.SID(), Guest: g.String(), Fate: rolling.Stays, InPlace: true})
		}
	}
	return entries
}

// refuseIfDrainNeeded refuses an installation that now requires a drain, although the approved plan showed none.
func refuseIfDrainNeeded(host, heading string, d packages.Demand) module.Refusals {
	drainReasons := d.Drain
	if len(drainReasons) == 0 {
		return nil
	}
	return module.Refusals{{
		Host: host, Gate: heading, Want: "an approved drain", Look: "apt-get -s dist-upgrade",
		Saw: "the plan showed no drain, but the node's update now requires a drain: " + strings.Join(drainReasons, ", "),
		Fix: "apply the runbook again instead of resuming: the new plan shows the drain",
	}}
}
