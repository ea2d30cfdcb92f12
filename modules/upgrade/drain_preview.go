package upgrade

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// Gates are the safety checks that must pass just before a node is drained. This file evaluates them in advance, on the
// cluster state (world) that the plan has read. The user then learns of a lasting problem, such as a broken corosync
// link, from the plan and not in the middle of the run.

// previewNodeCount is the number of nodes whose gates must be checked to find all problems of the cluster. A gate
// ignores its own node, so a broken link between two nodes needs a third node to report it.
const previewNodeCount = 3

// previewGates returns a refusal for each lasting problem that would stop the drain of the given nodes. If an earlier
// task of the plan may repair the cluster, it only warns.
func (w *world) previewGates(t module.Target, block module.Roll, nodes []string) (refusals module.Refusals) {
	facts := w.seen // the states of the nodes, in the form that the gates take
	facts.HA = w.HA
	drained := slices.Collect(maps.Keys(w.ledgers))
	options := gateOptions{
		Away:   slices.Concat(block.Away, block.Failed, drained),
		Ours:   nodes, // the drain of each node refuses a maintenance mode that pxrun did not enable
		Policy: blockArgsOf(block.Hosts).gatePolicy(t, nodes),
	}
	condition := "" // when a problem stops the run; empty if it always does
	if forecast.Of(t).Some(mayRepair) {
		condition = unlessRepaired
	}
	reported := map[string]bool{}
	for _, node := range nodes[:min(len(nodes), previewNodeCount)] {
		facts.Node = node
		for _, verdict := range gates.Preview(facts, options) {
			if !reported[verdict.Problem] {
				refusals = append(refusals, reportPreview(t, verdict, node, "drain "+node, condition)...)
			}
			reported[verdict.Problem] = true
		}
	}
	return refusals
}

const unlessRepaired = "unless an earlier task fixes it"

// reportPreview records an accepted problem, and refuses any other. If the run may not encounter the problem, condition
// says when it does, such as "if a reboot is needed", and reportPreview only warns.
func reportPreview(t module.Target, v gates.Verdict, node, gate, condition string) module.Refusals {
	switch {
	case !v.Stops():
		t.Record(v.Fault.Node, v.Reading)
	case condition != "":
		t.Warn(v.Fault.Node, v.Problem+": "+v.Saw+"; this problem stops the run "+condition)
	default:
		return module.Refusals{v.Refusal(node, gate)}
	}
	return nil
}

// mayRepair reports whether an earlier change can remove a problem of the cluster. The preparations of an upgrade cannot.
func mayRepair(c forecast.Change) bool {
	return !c.CacheOnly && !c.Imperative && !c.Does(forecast.Upgrades|forecast.NextRelease|forecast.RepairsBoot)
}

// oncePerProblem removes repeated refusals: of those that advise to accept the same problem, it keeps the first.
func oncePerProblem(all module.Refusals) module.Refusals {
	offered := map[string]bool{}
	return slices.DeleteFunc(all, func(r *module.Refusal) bool {
		if advice, _ := permit.OverrideOf(r); advice != permit.Accept(r.Problem) {
			return false
		}
		repeated := offered[r.Problem]
		offered[r.Problem] = true
		return repeated
	})
}

// isInHAMaintenance reports whether a node was put into HA's maintenance mode.
func (w *world) isInHAMaintenance(node string) bool {
	return w.HA != nil && w.HA.Manager != nil && slices.Contains(w.HA.Manager.Maintenance, node)
}

// deleteRecordChangeID identifies the last change of a node's return to service, which deletes the drain record.
func deleteRecordChangeID(node string) string { return node + "/forget" }

// followsRelease reports whether the plan first returns another drained node to service. The present state of the
// cluster then says nothing about this drain, so its gates and targets are evaluated during the run.
func followsRelease(t module.Target) bool {
	return !module.Performing(t) && forecast.Of(t).Some(func(c forecast.Change) bool {
		return c.Host != t.Host().Name && c.ID == deleteRecordChangeID(c.Host)
	})
}

// addAbsences adds to the simulation's input which nodes are absent, and which absences the policy tolerates.
func (w *world) addAbsences(s *rolling.Situation, policy checks.Policy) {
	s.Accepted = policy
	s.Absent = w.seen.Absent(s.Away)
	s.Tolerated = lists.Filter(w.Names(), func(node string) bool { return policy.Allows(s.AbsenceOf(node)) })
}
