package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/offline"
)

// Before planning, leaveOutOffline lists the Proxmox VE nodes that are switched off in book.offline. This file reports them to
// the user: as skipped if the problem was accepted with --accept, and otherwise as a refusal that blocks the plan.

// offlineNode is a node that is switched off. The run leaves it out, as --limit would.
type offlineNode struct {
	name   string
	excuse checks.Excuse // how the user has accepted the problem
	// refused says that nobody has accepted the problem, which blocks the plan.
	refused bool
}

func (o offlineNode) problem() checks.Problem {
	return checks.Problem{Check: checks.Offline, Node: o.name}
}

func (o offlineNode) refusal() *module.Refusal {
	return accept.Named(&module.Refusal{
		Host: o.name,
		Gate: "a node is offline",
		Saw:  o.name + " is not responding, and the other nodes report it as offline",
		Want: "all nodes online",
		Look: "pvecm nodes",
		Fix:  "power the node on, or check its power supply and network",
	}, o.problem())
}

func (o offlineNode) recordAcceptance(t *target) {
	r := o.refusal()
	t.Record(o.name, accept.Excused(module.Reading{Gate: r.Gate, Saw: r.Saw, Want: r.Want}, o.problem(), o.excuse))
}

// addOffline lists the skipped nodes in the plan, and refuses those that are not accepted.
func (p *planner) addOffline() {
	for _, o := range p.b.offline {
		if o.refused {
			p.refuseOffline(o)
			continue
		}
		p.plan.Offline = append(p.plan.Offline, offline.Skipped{Node: o.name, Problem: o.problem().Name(), Override: o.excuse.Text})
	}
}

// refuseOffline gives the refusal to the first task whose failure blocks the plan.
func (p *planner) refuseOffline(o offlineNode) {
	if len(p.plan.Tasks) == 0 { // planning was interrupted
		return
	}
	first := slices.IndexFunc(p.plan.Tasks, func(t TaskPlan) bool { return !t.Continue && t.Skipped == "" })
	task := &p.plan.Tasks[max(first, 0)]
	task.Continue = false
	hp := HostPlan{Host: o.name}
	setFailure(&hp, p.b.byPath(task.Step).rewriteAdvice(module.Refusals{o.refusal()}))
	// The status is "refused" if the runbook drains nodes, and otherwise "unreachable".
	hp.Unreachable = !slices.ContainsFunc(p.b.nodes, (*node).drains)
	task.Hosts = append(task.Hosts, hp)
}
