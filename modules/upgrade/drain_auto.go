package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/expect"
	blockwatch "github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// This file implements drain = "auto". Many updates need no reboot and do not disturb guests. In this mode, a node with
// such an update is upgraded "in place": its guests keep running on it.
//
// minimalWork makes the decision, and returns it in a rolling.Work. InPlace means that the node is not drained. MayStay
// means that the decision must wait until the packages are known. Otherwise the node is drained. The other functions
// apply the decision to the plan, and to the simulation of all drains (rolling.Prove).

// drainAuto is the mode that drains a node only if the node's update requires a drain.
const drainAuto = "auto"

// minimalWork decides from a node's planned changes whether the node needs a drain in the mode drainAuto. drainRecord
// is nil for a node in service. kept means that the run has already committed to leaving the node's guests in place.
func minimalWork(host module.RollHost, drainRecord *ledger, kept bool) rolling.Work {
	work, changes := workOf(host), forecast.Work(host)
	demand := sumOfDemands(changes)
	hasUnknownEffect := changes.Some(func(c forecast.Change) bool {
		_, declaresDemand := forecast.Value[packages.Demand](c)
		return !declaresDemand && !c.Does(forecast.Upgrades|forecast.Reboots|forecast.Downloads)
	})
	switch {
	case host.Idle != "": // the node has nothing to do
	case drainRecord != nil && !drainRecord.InPlace:
		work.Drain = "the node is already drained"
	case kept:
		work.InPlace = true
		work.Reboot, work.Why = rolling.No, ""
	case work.Reboot == rolling.Yes: // a reboot always needs a drain
	case len(demand.Drain) > 0:
		work.Drain = humanize.Few(demand.Drain, 2)
	case len(demand.Foreign) > 0:
		work.Drain, work.Why = "unknown origin of "+humanize.Few(demand.Foreign, 2), ""
	case hasUnknownEffect || !changes.Any() || host.Unknown != "":
		work.Drain = "the effect of the tasks is unknown"
	case demand.Unsure:
		work.MayStay = true
	case work.Reboot == rolling.No:
		work.InPlace = true
	}
	return work
}

// workFor returns the planned work on a node, taking the drain mode into account.
func (a drainArgs) workFor(t module.Target, h module.RollHost, drainRecord *ledger) rolling.Work {
	if a.Mode != drainAuto {
		return workOf(h)
	}
	w := minimalWork(h, drainRecord, expect.KeptInPlace(t, h.Name))
	w.MayStay = w.MayStay && !module.Performing(t) // during the run, an undecided node is drained
	return w
}

// workForTaskNode calls workFor for the task's node. Outside a rolling block, the work is unknown.
func (a drainArgs) workForTaskNode(t module.Target, drainRecord *ledger) rolling.Work {
	h, found := blockwatch.RollOf(t).Find(t.Host().Name)
	if !found {
		return rolling.Work{}
	}
	return a.workFor(t, h, drainRecord)
}

func inPlaceID(node string) string { return node + "/in-place" }

// predictDrain returns the forecast that represents the drain in a rolling block's plan. The block's module.Course
// shows where the guests would migrate at present.
func (a drainArgs) predictDrain(ctx context.Context, t module.Target) ([]module.Change, error) {
	node := t.Host().Name
	c := module.Change{
		ID: node + "/drain", Host: node, Action: module.Run, Summary: "drain the running guests from " + node,
		Predicted: "the target nodes are chosen again when the node is drained",
		Apply: func(context.Context, module.Target) error {
			return errors.New("a predicted change cannot be applied")
		},
	}
	// A node that is already drained cannot be upgraded in place. Its drain record is read only if that matters.
	work := a.workForTaskNode(t, nil)
	if work.InPlace {
		drainRecord, err := readLedger(ctx, t, node)
		if err != nil {
			return nil, err
		}
		work = a.workForTaskNode(t, drainRecord)
	}
	switch {
	case work.InPlace:
		expect.KeepInPlace(t, node)
		c.ID, c.Summary = inPlaceID(node), "record the guests and the health of "+node+"; no guest migrates"
		c.Predicted = "the guests and the health are read when the node's upgrade starts"
	case work.MayStay:
		c.Summary += " if its update requires a drain"
	}
	return []module.Change{c}, nil
}

// planWithoutDrain begins the work on a node that keeps its guests. It checks the gates, and returns the change that
// writes the drain record and the baseline.
func (e emptying) planWithoutDrain(ctx context.Context, t module.Target) (_ []module.Change, waited bool, _ error) {
	expect.KeepInPlace(t, e.node)
	existing := e.old // the drain record of an earlier attempt, or nil
	if existing != nil && existing.Run == t.Run() {
		return nil, false, nil
	}
	refusals, waited, err := mayGoDown(ctx, t, e.node, gateOptions{
		Gate: "upgrade " + e.node + " without a drain", StaysUp: true, Settle: e.gateWait(true),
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
	record.Elsewhere = e.elsewhere() // the guests that run on other nodes
	var staying []ledgerGuest
	for _, g := range e.w.Guests {
		if runs, known := e.w.Runs(g); g.Node == e.node && known && runs {
			staying = append(staying, ledgerGuest{SID: g.SID(), Guest: g.String(), Fate: rolling.Stays, InPlace: true})
		}
	}
	c := e.note(record.With(staying)) // the change that writes the drain record
	c.Summary = "leave the guests of " + e.node + " running: its update needs no drain"
	c.Impact.Routine = false
	c.Undo.Summary = "delete the upgrade record of " + e.node
	c.Undo.State = e.node + " has a record of an unfinished upgrade"
	return []module.Change{c}, waited, nil
}

// refuseUndrained refuses an installation that now requires a drain, although the approved plan showed none.
func refuseUndrained(host, gate string, d packages.Demand) module.Refusals {
	if len(d.Drain) == 0 {
		return nil
	}
	return module.Refusals{{
		Host: host, Gate: gate, Want: "an approved drain", Look: "apt-get -s dist-upgrade",
		Saw: "the plan showed no drain, but the node's update now requires a drain: " + strings.Join(d.Drain, ", "),
		Fix: "apply the runbook again instead of resuming: the new plan shows the drain",
	}}
}

// deferDrainObstacles turns obstacles into warnings if they only prevent a drain that may not be needed. The run
// simulates all drains again when the packages are known, before it changes the first node.
func deferDrainObstacles(simulation *rolling.Proof, nodes []rolling.Node) {
	var warnings []string
	simulation.Blocks = slices.DeleteFunc(simulation.Blocks, func(obstacle rolling.Block) bool {
		// If too many nodes are out of service, or the state is unknown, an upgrade in place is refused too.
		appliesWithoutDrain := obstacle.Gate == rolling.AwayGate || obstacle.Gate == rolling.UnknownGate
		if appliesWithoutDrain || !maySkipDrain(nodes, obstacle.Node) {
			return false
		}
		what := "cannot be drained: " + obstacle.Saw
		if obstacle.Guest != "" {
			what = "cannot be drained because of " + obstacle.Guest
		}
		warnings = lists.AppendNew(warnings, obstacle.Node+" "+what)
		return true
	})
	if len(warnings) > 0 {
		simulation.Warnings = append(simulation.Warnings, "if the update needs a drain, the run stops before it changes any node: "+
			humanize.Few(warnings, 3)+`. To see the fixes, create a plan with drain = "always"`)
	}
}

func maySkipDrain(nodes []rolling.Node, name string) bool {
	return slices.ContainsFunc(nodes, func(n rolling.Node) bool { return n.Name == name && n.Work.MayStay })
}

// withoutOptionalDrains returns the simulated run p without the batches whose drains may not be needed.
func withoutOptionalDrains(p rolling.Proof, nodes []rolling.Node) rolling.Proof {
	p.Rounds = lists.Filter(p.Rounds, func(r rolling.Round) bool {
		return slices.ContainsFunc(r.Nodes, func(name string) bool { return !maySkipDrain(nodes, name) })
	})
	return p
}

// hasRunStartedNode reports whether the given run has started work on any node.
func (w *world) hasRunStartedNode(run string) bool {
	for _, drainRecord := range w.latest {
		if drainRecord.Run == run {
			return true
		}
	}
	return false
}

// describeAutoSavings returns a line that says what drainAuto would avoid in this run, or nil if it avoids nothing.
func (w *world) describeAutoSavings(s rolling.Situation, r module.Roll, usual rolling.Proof) []string {
	s.Nodes = slices.Clone(s.Nodes)
	avoidedDrains, verb := 0, "would avoid"
	for i, n := range s.Nodes {
		h, _ := r.Find(n.Name)
		auto := minimalWork(h, w.ledgers[n.Name], false)
		if auto.MayStay {
			verb = "may avoid"
		}
		if auto.InPlace || auto.MayStay {
			s.Nodes[i].Work.InPlace, s.Nodes[i].Work.Reboot = true, rolling.No
			avoidedDrains++
		}
	}
	if avoidedDrains == 0 {
		return nil
	}
	auto := rolling.Prove(s)
	parts := []string{humanize.Count(avoidedDrains, "drain")}
	add := func(n int, what string) {
		if n > 0 {
			parts = append(parts, humanize.Count(n, what))
		}
	}
	add(usual.Moves-auto.Moves, "migration")
	add(usual.Stops-auto.Stops, "guest shutdown")
	add(len(rolling.ByGuest(usual.Blocks))-len(rolling.ByGuest(auto.Blocks)), "problem")
	if n := len(parts); n > 1 {
		parts = append(parts[:n-2], parts[n-2]+" and "+parts[n-1])
	}
	return []string{fmt.Sprintf(`With drain = "auto", this run %s %s.`, verb, strings.Join(parts, ", "))}
}
