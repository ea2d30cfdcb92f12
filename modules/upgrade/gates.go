package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// gateOptions say what a gate lets pass: see gates.Options. Gate and Away need not be filled in.
type gateOptions = gates.Options

// mayGoDown reads, right before a disruptive act, everything that says whether a node may be down: quorum without it, the other
// nodes, corosync's links, the HA manager, Ceph, tasks in progress and, with o.Empty, running guests. Those that are under way in
// the same rolling block count as gone. The readings are recorded. No refusal means yes; what could not be read is a refusal. waited says that some gate
// was closed at first.
func mayGoDown(ctx context.Context, t module.Target, node string, o gateOptions) (refused module.Refusals, waited bool, err error) {
	o.Coming = o.Empty
	if o, err = withRebootOutage(ctx, t, node, inBlock(ctx, t, node, o)); err != nil {
		return nil, false, err
	}
	refused, waited, err = gates.Check(ctx, t, node, o)
	if err == nil && len(refused) == 0 {
		err = t.Rules().GoOn(ctx, node) // it may have waited
	}
	return refused, waited, err
}

// inBlock fills in what the target knows, and what this run has written on other nodes before it was cut off.
func inBlock(ctx context.Context, t module.Target, node string, o gateOptions) gateOptions {
	if b := t.Block(); b != nil {
		o.InBlock = true
		if o.Away == nil {
			o.Away = b.Out() // one that failed may go down at any time, or be down
		}
		if rollbacks.Tolerates(t).BrokenNodes { // the upgrade may have left several nodes out of service
			o.Away = lists.AppendNew(slices.Clone(o.Away), drainedAmong(ctx, t, b.Later)...)
		}
		if o.Ours == nil {
			o.Ours = leftOut(ctx, t, slices.Concat([]string{node}, o.Away, b.Done))
		}
	}
	if o.Gate == "" {
		o.Gate = "take " + node + " down"
	}
	return o
}

// leftOut are the nodes, but for some, that this run has taken out of service and not given back.
func leftOut(ctx context.Context, t module.Target, but []string) []string {
	if t.Cluster() == nil || t.Run() == "" {
		return nil
	}
	nodes := lists.Without(t.Cluster().Nodes, but...)
	ours := wait.All(nodes, 64, func(node string) bool {
		l, err := readLedger(ctx, t, node)
		return err == nil && l != nil && l.Run == t.Run()
	})
	out := []string{} // asked, and none
	for i, node := range nodes {
		if ours[i] {
			out = append(out, node)
		}
	}
	return out
}

// fromLedger takes what the gates must know of it: where this run, or one before it that was cut off, has set noout for the node's
// OSDs, which guests were left running there by their policy, and whether quorum may be lost.
func fromLedger(ctx context.Context, t module.Target, node string) (o gateOptions) {
	l, err := readLedger(ctx, t, node)
	if err != nil || l == nil {
		return o
	}
	for _, g := range l.Guests {
		if g.GoesDown() && l.Run == t.Run() { // what an earlier run allowed is not allowed now
			o.Stay = append(o.Stay, g.SID)
		}
	}
	o.Noout = l.Noouts()
	o.QuorumLoss = l.QuorumLoss && l.Run == t.Run()
	o.Outage.Arbiter = l.StoppedArbiter()
	return o
}

// whileDrained is the error of gates that want a drained node to be empty still.
func whileDrained(refusals module.Refusals) error {
	return &module.NeedsDrainError{Cause: refusals}
}

// isForRepair reports whether the drained node goes to a person, or leaves for good. Its own dead OSDs do not stop such a drain:
// Ceph has lost those already, and is still asked whether it tolerates the stop of the others.
func (a drainArgs) isForRepair(t module.Target, node string) bool {
	return a.Permanent || t.Tasks().RunsLater(handoverModule, node)
}
