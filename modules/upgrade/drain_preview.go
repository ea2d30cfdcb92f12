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

// previewNodeCount is the number of nodes whose gates must be checked to find all problems of the cluster. A gate
// ignores its own node, so a broken link between two nodes needs a third node to report it.
const previewNodeCount = 3

// previewGates refuses a plan for the lasting problems at which the gates of some nodes would stop the run.
func (w *world) previewGates(t module.Target, r module.Roll, nodes []string) (refusals module.Refusals) {
	f := w.seen
	f.HA = w.HA
	o := gateOptions{
		Away:   slices.Concat(r.Away, r.Failed, slices.Collect(maps.Keys(w.ledgers))),
		Ours:   nodes, // the drain of each node refuses a maintenance mode that pxrun did not enable
		Policy: blockArgsOf(r.Hosts).gatePolicy(t, nodes),
	}
	doubt := ""
	if forecast.Of(t).Some(mayRepair) {
		doubt = unlessRepaired
	}
	reported := map[string]bool{}
	for _, node := range nodes[:min(len(nodes), previewNodeCount)] {
		f.Node = node
		for _, v := range gates.Preview(f, o) {
			if !reported[v.Problem] {
				refusals = append(refusals, reportPreview(t, v, node, "drain "+node, doubt)...)
			}
			reported[v.Problem] = true
		}
	}
	return refusals
}

const unlessRepaired = "unless an earlier task fixes it"

// reportPreview records an accepted problem, and refuses any other. If the run may not encounter the problem, doubt
// states the condition, and reportPreview only warns.
func reportPreview(t module.Target, v gates.Verdict, node, gate, doubt string) module.Refusals {
	switch {
	case !v.Stops():
		t.Record(v.Fault.Node, v.Reading)
	case doubt != "":
		t.Warn(v.Fault.Node, v.Problem+": "+v.Saw+"; this problem stops the run "+doubt)
	default:
		return module.Refusals{v.Refusal(node, gate)}
	}
	return nil
}

// mayRepair reports whether an earlier change can remove a problem of the cluster. The preparations of an upgrade cannot.
func mayRepair(c forecast.Change) bool {
	return !c.CacheOnly && !c.Imperative && !c.Does(forecast.Upgrades|forecast.NextRelease|forecast.RepairsBoot)
}

// oncePerProblem leaves out the refusals that offer the same acceptance as an earlier one.
func oncePerProblem(all module.Refusals) module.Refusals {
	offered := map[string]bool{}
	return slices.DeleteFunc(all, func(r *module.Refusal) bool {
		if p, _ := permit.Of(r); p != permit.Accept(r.Problem) {
			return false
		}
		repeated := offered[r.Problem]
		offered[r.Problem] = true
		return repeated
	})
}
