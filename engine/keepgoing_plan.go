package engine

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// A task with keep_going may fail without ending the run, so an error in its plan must not block the whole plan either. The
// planner records such an error as a setback, and the run continues without the task. See keepgoing.go.

// recordPlanSetbacks records the planning errors of a keep_going task as setbacks. They do not block the plan.
func (p *planner) recordPlanSetbacks(n *node, tp *TaskPlan) {
	if !n.keepsGoing() {
		return
	}
	results := p.results.view()
	for _, h := range tp.Hosts {
		if !h.hasError() {
			continue
		}
		tp.Continue = true // The task's errors do not block the plan.
		scope := p.e.scope(p.b, n, p.b.host(h.Host), nil, results)
		items, _, _ := p.e.itemsOf(p.b, n, h.Host, results)
		if i := slices.IndexFunc(items, func(item *Item) bool { return item != nil && item.Key == h.Item }); i >= 0 {
			scope.Item = items[i]
		}
		p.b.recordSetback(n, scope, h.status(), oneLineReason(h.Refused, h.Error))
	}
}

// recordFinalSetbacks runs when all tasks are planned. The checks of the whole plan (runLateChecks) may have added errors to
// any task, so it visits them all again; the log ignores repetitions. It also adds the rolling blocks that cannot start.
func (p *planner) recordFinalSetbacks() {
	if !p.b.usesKeepGoing() {
		return
	}
	for i := range p.plan.Tasks {
		p.recordPlanSetbacks(p.b.byPath(p.plan.Tasks[i].Step), &p.plan.Tasks[i])
	}
	for i, block := range p.plan.Blocks {
		first := slices.IndexFunc(p.b.nodes, func(n *node) bool { return n.isInRollingBlock() && n.block.Name == block.Name })
		if block.Error != "" && first >= 0 && p.b.keepsGoingPast(p.b.nodes[first].block) {
			p.plan.Blocks[i].leftOut = true
			p.b.recordSetback(p.b.nodes[first], Scope{}, block.status(), oneLineReason(block.Refused, block.Error))
		}
	}
	p.plan.Setbacks = len(p.b.setbacks().All())
}

// oneLineReason is a problem in one line.
func oneLineReason(refused module.Refusals, text string) string {
	if len(refused) > 0 {
		text = cmp.Or(refused[0].Saw, text)
	}
	first, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return first
}
