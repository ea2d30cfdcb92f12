package engine

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// unplannedTask is a task that could not be planned for a host and item. step is the path of the task that is reported
// as the cause.
type unplannedTask struct {
	depends.Task
	step string
}

// collapseDependentErrors removes the planning errors of a task that only result from an earlier task's error, so that
// one mistake produces one message.
func (p *planner) collapseDependentErrors(n *node, hosts []HostPlan) {
	tasks, left := map[int]depends.Task{}, sync.OnceValue(func() []unplannedTask { return p.unselectedBefore(n) })
	for i := range hosts {
		if h := &hosts[i]; h.args != nil {
			h.needsAll = h.needsAll || slices.ContainsFunc(h.Away, func(a Away) bool { return !p.e.limitAllows(a.Host) })
			if tasks[i] = p.describeDependencies(n, h); !h.Unreachable {
				p.attributeToEarlierTask(tasks[i], h)
			}
			if !h.Unreachable && h.Follows == "" {
				h.suggestUnselectedTasks(tasks[i], left())
			}
		}
	}
	if !n.keepsGoing() {
		p.told.follow(n.task.Path, hosts)
	}
	for i := range hosts {
		// The run continues past a task that may fail, so later tasks must report their own errors.
		if h := &hosts[i]; h.args != nil && n.task.OnFailure != Continue && !n.keepsGoing() {
			p.failed = append(p.failed, unplannedTask{tasks[i], cmp.Or(h.Follows, n.task.Path)})
		}
		hosts[i].args = nil // they may hold secrets
	}
}

// describeDependencies describes what a task creates and needs, so that its errors can be matched with other tasks.
func (p *planner) describeDependencies(n *node, h *HostPlan) depends.Task {
	var nodes []inventory.Host
	if c := p.b.rb.Cluster; c != nil {
		nodes = slices.DeleteFunc(p.b.inventory(c.Nodes), func(h inventory.Host) bool { return h.Node == nil })
	}
	var args cty.Value
	// After a panic the arguments are not known, and the problem is shown as the task's own.
	_ = guard(n.spec.Name, func() error { args = n.task.Module.Args().Encode(h.args); return nil })
	t := depends.Describe(n.task.Module, cmp.Or(n.task.Label, n.task.Name), args, nodes)
	if t.Unreached = h.Unreachable && !h.needsAll; !n.whole() {
		t.Host = h.Host
	}
	return t
}

// attributeToEarlierTask removes the refusals that an earlier task's failure explains. If none remain, the plan's
// error names that earlier task instead.
func (p *planner) attributeToEarlierTask(t depends.Task, h *HostPlan) {
	first := ""
	follows := func(saw string) bool {
		i := slices.IndexFunc(p.failed, func(u unplannedTask) bool { return u.Explains(t, saw) })
		if i >= 0 {
			first = cmp.Or(first, p.failed[i].step)
		}
		return i >= 0
	}
	own := slices.DeleteFunc(slices.Clone(h.Refused), func(r *module.Refusal) bool { return follows(r.Saw) })
	switch {
	case len(h.Refused) == 0 && !follows(h.Error), first == "":
	case len(own) > 0:
		h.Refused, h.Error = own, own.Error()
	default:
		h.Follows, h.Error = first, fmt.Sprintf("not planned: it depends on task %q", path.Base(first))
	}
}

// Unreached lists the hosts that could not be connected to. needy are the steps that cannot do without them, even if
// --limit leaves them out. more says that the plan has other problems too.
func (p *Plan) Unreached() (hosts, needy []string, more bool) {
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			if h.Error == "" || t.Continue {
				continue
			}
			more = more || !h.Unreachable && h.Follows == ""
			if h.Unreachable && len(h.Away) == 0 && len(h.Refused) == 0 { // a refusal has its own advice
				hosts = append(hosts, h.Host)
			}
			for _, a := range h.Away {
				hosts = append(hosts, a.Host)
			}
			if h.needsAll {
				needy = append(needy, t.Step)
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), needy, more
}
