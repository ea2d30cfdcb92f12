package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// This file makes the decision of drain = "auto". Many updates need no reboot and do not disturb guests. A node with
// such an update is upgraded "in place": its guests keep running on it. The decision is part of a rolling.Work:
//
//   - InPlace: the node is not drained.
//   - MayStay: undecided, because the packages are not known yet.
//   - Neither: the node is drained. Why explains a reboot, and Drain holds any other reason for the drain.
//
// rolling.Prove simulates the drains of all nodes, so its result is adapted for those that may need none.

// drainAuto is the mode that drains a node only if the node's update requires a drain.
const drainAuto = "auto"

// workInAutoMode decides from a node's planned changes whether the node needs a drain in the mode drainAuto. drainRecord
// is nil for a node in service. kept means that the run has already committed to leaving the node's guests in place.
func workInAutoMode(host module.RollHost, drainRecord *ledger, kept bool) rolling.Work {
	work := workOf(host)
	changes := forecast.Work(host)  // what the rolling block's other tasks plan on the node
	demand := sumOfDemands(changes) // what their packages require
	hasNoWork := host.Idle != ""
	planIsUnknown := !changes.Any() || host.Unknown != ""
	switch {
	// First, what is already settled.
	case hasNoWork:
	case drainRecord != nil && !drainRecord.InPlace:
		work.Drain = "the node is already drained"
	case kept:
		work.InPlace = true
		work.Reboot, work.Why = rolling.No, ""

	// Then, any reason for a drain.
	case work.Reboot == rolling.Yes:
	case len(demand.Drain) > 0:
		work.Drain = humanize.Few(demand.Drain, 2)
	case len(demand.Foreign) > 0:
		work.Drain, work.Why = "unknown origin of "+humanize.Few(demand.Foreign, 2), ""
	case hasUnknownEffect(changes) || planIsUnknown:
		work.Drain = "the effect of the tasks is unknown"

	// Without one, the guests stay once all packages are known and a reboot is ruled out.
	case demand.Unsure:
		work.MayStay = true
	case work.Reboot == rolling.No:
		work.InPlace = true
	}
	return work
}

// hasUnknownEffect reports whether a change does not say what it needs of the node.
func hasUnknownEffect(changes forecast.Earlier) bool {
	return changes.Some(func(c forecast.Change) bool {
		_, declaresDemand := forecast.Value[packages.Demand](c)
		return !declaresDemand && !c.Does(forecast.Upgrades|forecast.Reboots|forecast.Downloads)
	})
}

// workFor returns the planned work on a node, taking the drain mode into account.
func (a drainArgs) workFor(t module.Target, h module.RollHost, drainRecord *ledger) rolling.Work {
	if a.Mode != drainAuto {
		return workOf(h)
	}
	w := workInAutoMode(h, drainRecord, t.Upgrade().KeptInPlace(h.Name))
	w.MayStay = w.MayStay && !t.Performing() // during the run, an undecided node is drained
	return w
}

// decideDrain calls workFor for the task's node. Outside a rolling block, the work is unknown.
func (a drainArgs) decideDrain(t module.Target, drainRecord *ledger) rolling.Work {
	h, found := t.Upgrade().LastRoll().Find(t.Host().Name)
	if !found {
		return rolling.Work{}
	}
	return a.workFor(t, h, drainRecord)
}

const stopsIfDrained = "if the update needs a drain, the run stops before it changes any node: "

// deferDrainObstacles turns obstacles into warnings if they only prevent a drain that may not be needed. The run
// simulates all drains again when the packages are known, before it changes the first node.
func deferDrainObstacles(simulation *rolling.Proof, nodes []rolling.Node) {
	var warnings []string
	remaining := simulation.Blocks[:0]
	for _, obstacle := range simulation.Blocks {
		// If too many nodes are out of service, or the state is unknown, an upgrade in place is refused too.
		appliesWithoutDrain := obstacle.Gate == rolling.AwayGate || obstacle.Gate == rolling.UnknownGate
		if appliesWithoutDrain || !maySkipDrain(nodes, obstacle.Node) {
			remaining = append(remaining, obstacle)
			continue
		}
		what := "cannot be drained: " + obstacle.Saw
		if obstacle.Guest != "" {
			what = "cannot be drained because of " + obstacle.Guest
		}
		warnings = lists.AppendNew(warnings, obstacle.Node+" "+what)
	}
	simulation.Blocks = remaining
	if len(warnings) > 0 {
		simulation.Warnings = append(simulation.Warnings, stopsIfDrained+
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

// describeAutoSavings tells a user who has not set drain = "auto" what that mode would save. It returns one line, or nil if no
// drain is avoidable. s is the input of the run's simulation, usual is its result, and r has the planned changes of each node.
// The savings are the difference from a second simulation without the avoidable drains.
func (w *world) describeAutoSavings(s rolling.Situation, r module.Roll, usual rolling.Proof) []string {
	s.Nodes = slices.Clone(s.Nodes)
	avoidedDrains, verb := 0, "would avoid"
	for i, n := range s.Nodes {
		h, _ := r.Find(n.Name)
		const keptInPlace = false // The run has not committed to leaving the node's guests in place.
		work := workInAutoMode(h, w.ledgers[n.Name], keptInPlace)
		if work.MayStay {
			verb = "may avoid"
		}
		s.Nodes[i].Work.KeepsGuests = drainArgs{Mode: drainAuto}.keepsGuests(h, w.ledgers[n.Name], "", w.HA)
		if work.InPlace || work.MayStay {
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
