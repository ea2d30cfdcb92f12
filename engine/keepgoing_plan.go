package engine

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A task with keep_going may fail without ending the run, so an error in its plan must not block the whole plan either. The
// planner records such an error as a setback in book.ledger, and the run continues without the task. See keepgoing.go.

// recordPlanSetbacks records the planning errors of a keep_going task as setbacks. They do not block the plan.
func (p *planner) recordPlanSetbacks(n *node, tp *TaskPlan) {
	if !n.keepsGoing() {
		return
	}
	results := p.results.view()
	for _, h := range tp.Hosts {
		if h.Error == "" {
			continue
		}
		tp.Continue = true
		scope := p.e.scope(p.b, n, p.b.host(h.Host), nil, results)
		items, _, _ := p.e.itemsOf(p.b, n, h.Host, results)
		if i := slices.IndexFunc(items, func(item *Item) bool { return item != nil && item.Key == h.Item }); i >= 0 {
			scope.Item = items[i]
		}
		p.b.recordSetback(n, scope, h.status(), oneLineReason(h.Refused, h.Error))
	}
}

// recordFinalSetbacks adds the setbacks that only the whole plan shows.
func (p *planner) recordFinalSetbacks() {
	if p.b.ledger == nil {
		return
	}
	for i := range p.plan.Tasks {
		p.recordPlanSetbacks(p.b.byPath(p.plan.Tasks[i].Step), &p.plan.Tasks[i])
	}
	for i, block := range p.plan.Blocks {
		first := slices.IndexFunc(p.b.nodes, func(n *node) bool { return n.block != nil && n.block.Name == block.Name })
		if block.Error != "" && first >= 0 && p.b.keepsGoingPast(p.b.nodes[first].block) {
			p.plan.Blocks[i].leftOut = true
			p.b.recordSetback(p.b.nodes[first], Scope{}, block.status(), oneLineReason(block.Refused, block.Error))
		}
	}
	p.plan.Setbacks = len(p.b.ledger.All())
}

// oneLineReason is a problem in one line.
func oneLineReason(refused module.Refusals, text string) string {
	if len(refused) > 0 {
		text = cmp.Or(refused[0].Saw, text)
	}
	first, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return first
}

// isEmptySoFar reports whether the plan has no work yet, ignoring failed keep_going tasks and memo changes.
func (p *planner) isEmptySoFar() bool {
	rest := Plan{Blocks: p.plan.Blocks}
	for _, tp := range p.plan.Tasks {
		if tp.Continue && p.b.byPath(tp.Step).keepsGoing() {
			tp.Hosts = slices.DeleteFunc(slices.Clone(tp.Hosts), func(h HostPlan) bool { return h.Error != "" })
		}
		tp.Hosts = lists.Map(tp.Hosts, withoutMemos)
		rest.Tasks = append(rest.Tasks, tp)
	}
	return rest.Empty()
}

// memo is the Intent of a change that only notes the run's arguments. Later tasks can be planned before it is made.
type memo interface{ IsMemo() }

func withoutMemos(h HostPlan) HostPlan {
	h.Changes = lists.Filter(h.Changes, func(c module.Change) bool {
		_, is := c.Intent.(memo)
		return !is
	})
	return h
}
