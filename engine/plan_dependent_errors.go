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

// If the task that creates a storage cannot be planned, every task that uses the storage fails too. This file attributes
// such errors to the first task, so that the user sees the one real mistake. Package depends does the matching.
//
// In a HostPlan, Follows names the earlier task that is to blame. Away lists the
// other hosts that the task could not reach, and needsAll says that excluding them with --limit would not help.

// unplannedTask is a task that could not be planned for a host and item. step is the path of the task that is reported
// as the cause.
type unplannedTask struct {
	depends.Task
	step string
}

// collapseDependentErrors removes the planning errors of a task that only result from an earlier task's error, so that
// one mistake produces one message.
func (p *planner) collapseDependentErrors(n *node, hosts []HostPlan) {
	tasks := map[int]depends.Task{} // by index in hosts
	unselected := sync.OnceValue(func() []unselectedTask { return p.unselectedUpTo(n) })
	for i := range hosts {
		h := &hosts[i]
		if !h.hasFailedInModule() {
			continue
		}
		needsExcludedHost := slices.ContainsFunc(h.Away, func(a Away) bool { return !p.e.limitAllows(a.Host) })
		h.needsAll = h.needsAll || needsExcludedHost
		tasks[i] = p.describeDependencies(n, h)
		if h.Unreachable {
			continue
		}
		p.attributeToEarlierTask(tasks[i], h)
		if isOwnError := h.Follows == ""; isOwnError {
			h.suggestUnselectedTasks(tasks[i], unselected())
		}
	}
	if !n.keepsGoing() {
		reportedProblems := p.told
		reportedProblems.follow(n.task.Path, hosts) // This sets Follows if an earlier task has reported the very same problem.
	}
	p.rememberAsCauses(n, hosts, tasks)
}

// hasFailedInModule relies on args being kept only after an error of the module's Plan.
func (h HostPlan) hasFailedInModule() bool { return h.args != nil }

// rememberAsCauses keeps a task's failures as possible causes of later errors. It then clears the plans' arguments.
func (p *planner) rememberAsCauses(n *node, hosts []HostPlan, tasks map[int]depends.Task) {
	for i := range hosts {
		// The run continues past a task that may fail, so later tasks must report their own errors.
		if h := &hosts[i]; h.hasFailedInModule() && n.task.OnFailure != Continue && !n.keepsGoing() {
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
	t.Unreached = h.Unreachable && !h.needsAll // The task itself is fine then, and its objects from earlier runs still exist.
	if !n.isClusterWide() {
		t.Host = h.Host
	}
	return t
}

// attributeToEarlierTask removes the refusals that an earlier task's failure explains. If it explains all of them, or the plain
// error of a plan without refusals, the plan names that earlier task instead.
func (p *planner) attributeToEarlierTask(t depends.Task, h *HostPlan) {
	causeStep := ""
	if len(h.Refused) == 0 {
		causeStep, _ = p.failedTaskExplaining(t, h.Error)
	}
	var unexplained module.Refusals
	for _, refusal := range h.Refused {
		if step, found := p.failedTaskExplaining(t, refusal.Saw); found {
			causeStep = cmp.Or(causeStep, step)
		} else {
			unexplained = append(unexplained, refusal)
		}
	}
	if causeStep == "" {
		return
	}
	if len(unexplained) > 0 {
		h.Refused, h.Error = unexplained, unexplained.Error()
		return
	}
	h.Follows, h.Error = causeStep, fmt.Sprintf("not planned: it depends on task %q", path.Base(causeStep))
}

// failedTaskExplaining finds the first task whose failure explains a problem of t.
func (p *planner) failedTaskExplaining(t depends.Task, problem string) (step string, found bool) {
	for _, failed := range p.failed {
		if failed.Explains(t, problem) {
			return failed.step, true
		}
	}
	return "", false
}
