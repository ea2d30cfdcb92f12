package upgrade

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	blockwatch "github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
)

// A cluster can change between the drain of a node and its upgrade. So right before apt installs anything, the module
// upgrade checks up to three gates:
//
//  1. gates.Others, always: no other node is out of service.
//  2. gates.Quorum, if the upgrade may restart corosync: the cluster keeps its quorum meanwhile.
//  3. gates.Guests, if this run has drained the node: it is still empty.

// checkClusterGates selects the gates that apply to the pending upgrade, state.Upgrade, and evaluates them. heading is the
// title of their refusals.
func (a upgradeArgs) checkClusterGates(ctx context.Context, t module.Target, heading string, state packages.State) error {
	host := t.Host().Name
	if !state.IsNode() {
		return nil
	}
	selected := []string{gates.Others}
	if upgradeMayRestartCorosync(state) {
		selected = append(selected, gates.Quorum)
	}
	// NoCeph: the gates neither read nor judge Ceph, because the installation leaves its daemons running.
	o := gateOptions{Gate: heading, Policy: gatePolicy(t, a.Tolerate, nil, a.Ignore), NoCeph: true}
	if t.Block() != nil { // in a rolling block
		// Read this node's drain record. Meanwhile, inBlock adds to o the other nodes that this run has taken out of service.
		var readingOthers conc.WaitGroup
		readingOthers.Go(func() { o = inBlock(ctx, t, host, o) })
		drainRecord, err := readLedger(ctx, t, host)
		readingOthers.Wait()
		if err != nil {
			return refuseInstallWithoutRecord(host, heading, err)
		}
		ofThisRun := drainRecord != nil && drainRecord.Run == t.Run()
		o.StaysUp = ofThisRun && drainRecord.InPlace // the node is upgraded with its guests running, and keeps its vote
		if drained := ofThisRun && !drainRecord.InPlace; drained {
			selected = append(selected, gates.Guests)
			o.Empty = true
			// The gates accept what the drain has accepted: remaining guests, a loss of quorum and a stopped QDevice (Arbiter).
			o.Stay = drainRecord.Staying()
			o.QuorumLoss = drainRecord.QuorumLoss
			o.Outage.Arbiter = drainRecord.StoppedArbiter()
		}
	}
	o.Only = selected
	_, o.StopsQDevice = state.Upgrade.Find(qdevice) // an upgrade of that package interrupts the QDevice's vote
	return evaluateInstallGates(ctx, t, heading, o)
}

func upgradeMayRestartCorosync(s packages.State) bool {
	for _, component := range s.Upgrade.Touches() {
		if component.Code == "corosync" || component.Code == "libc" {
			return true
		}
	}
	return false
}

// refuseInstallWithoutRecord turns the error from reading a drain record into a refusal, unless it is one already.
func refuseInstallWithoutRecord(host, heading string, err error) module.Refusals {
	if refusal, found := errors.AsType[*module.Refusal](err); found {
		return module.Refusals{refusal}
	}
	return module.Refusals{{
		Host: host, Gate: heading, Saw: "cannot read the drain record: " + err.Error(),
		Want: "a readable drain record, which lists the guests that may run on the node", Look: "cat " + ledgerFile,
	}}
}

// evaluateInstallGates evaluates the gates that o selects, records their results, and fails if one is closed.
func evaluateInstallGates(ctx context.Context, t module.Target, heading string, o gateOptions) error {
	host := t.Host().Name
	result := gates.Look(ctx, t, host, o)
	var verdicts []gates.Verdict
	for _, v := range result.Verdicts {
		if v.Gate == gates.Quorum && v.Stops() {
			v = reconsiderInstallQuorum(host, o, v)
		}
		t.Record(host, v.Reading)
		verdicts = append(verdicts, v)
	}
	if result.Votes != nil {
		t.Record(host, *result.Votes)
	}
	result.Verdicts = verdicts
	refusals := result.Refusals(heading)
	if len(refusals) == 0 {
		return nil
	}
	// Whichever gate is closed, the node may need another drain, and NeedsDrainError makes the engine check that. EmptyAgain says
	// that guests were on the node but have left, so that the engine can start the task again.
	hasGuests := slices.ContainsFunc(verdicts, func(v gates.Verdict) bool { return v.Gate == gates.Guests && !v.OK })
	return &blockwatch.NeedsDrainError{Cause: refusals, EmptyAgain: hasGuests && becomesEmpty(ctx, t, host, o)}
}

// reconsiderInstallQuorum opens a closed quorum gate if the user has accepted its problem, for example with --accept. On a
// node that is not drained, the problem to accept is "corosync_restart", because corosync stops for only seconds.
func reconsiderInstallQuorum(host string, o gateOptions, v gates.Verdict) gates.Verdict {
	if drained := o.Empty; !drained {
		v.Fault = checks.Problem{Check: "corosync_restart", Node: host}
	}
	v.Fault.Legacy = gates.Quorum // older sites accept the problem by the name of the gate
	return gates.Decide(host, o.Policy, v)[0]
}

// guestTaskTimeout is how long to wait for a Proxmox VE task on a guest of a drained node.
const guestTaskTimeout = 5 * time.Minute

// becomesEmpty waits for the tasks on the node's guests, and reports whether the node is then empty. For example, it is
// true after the backup of a stopped VM, whose process ends with the backup. It is false after an incoming migration,
// but the wait still helps: only a guest that has arrived can be drained again.
func becomesEmpty(ctx context.Context, t module.Target, host string, o gateOptions) bool {
	o.Only, o.Settle = []string{gates.Guests}, guestTaskTimeout
	refusals, _, err := gates.Check(ctx, t, host, o)
	return err == nil && len(refusals) == 0
}
