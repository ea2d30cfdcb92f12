package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// Before a rolling block starts, rolling.Prove simulates all its drains. The result, a rolling.Proof, has the batches of
// nodes (Rounds) and the obstacles that prevent a drain (Blocks).
//
// This file adapts that result to drain = "auto", which drains a node only if its update requires it. Work.InPlace marks
// a node that needs no drain. Work.MayStay marks one whose packages are not known yet, so that its drain may not be needed.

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
