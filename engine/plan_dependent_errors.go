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

// If the task that creates a storage cannot be planned, every task that uses the storage fails too. The user should see the one
// real mistake, so this file replaces the later errors with: not planned: it depends on task "storage".
//
// The planner keeps the failed tasks in planner.failed, and package depends decides whether one of them explains a new error.
// If so, HostPlan.Follows gets the path of the task that is to blame.

// unplannedTask is a task that could not be planned for a host and item.
type unplannedTask struct {
	depends.Task
	step string // the path of the task that is to blame: this task, or an earlier one
}

// failedHostPlan is a plan in which the task's module has returned an error.
type failedHostPlan struct {
	plan *HostPlan
	task depends.Task
}

// collapseDependentErrors edits the plans of the task n, so that one mistake produces one message. Continue and KeepGoing are
// values of on_failure with which the run continues. KeepGoing also tries the task's other items, and keeps the host in the run.
func (p *planner) collapseDependentErrors(n *node, plans []HostPlan) {
	failures := p.explainModuleErrors(n, plans)
	onFailure := n.task.OnFailure
	if onFailure != KeepGoing {
		// Independent tasks may meet the same problem, as a preflight check and a cluster join do. p.told has the problems that
		// were reported so far. If a plan has only such problems, its error becomes a reference to the task that reported them.
		p.told.follow(n.task.Path, plans)
	}
	// If the run continues after the task's failure, later tasks must report their own errors.
	if onFailure != Continue && onFailure != KeepGoing {
		for _, f := range failures {
			p.failed = append(p.failed, unplannedTask{Task: f.task, step: cmp.Or(f.plan.Follows, n.task.Path)})
		}
	}
	for i := range plans {
		plans[i].args = nil // The arguments are no longer needed, and may hold secrets.
	}
}

// explainModuleErrors looks for the cause of each error of the module: first among the failed tasks, and then among the tasks
// that the user has not selected. It returns all plans with such an error, explained or not.
func (p *planner) explainModuleErrors(n *node, plans []HostPlan) (failures []failedHostPlan) {
	unselected := sync.OnceValue(func() []unselectedTask { return p.unselectedUpTo(n) })
	for i := range plans {
		h := &plans[i]
		if moduleFailed := h.args != nil; !moduleFailed { // A plan keeps its arguments only after an error of the module.
			continue
		}
		p.noteIndispensableHosts(h)
		task := p.describeDependencies(n, h)
		failures = append(failures, failedHostPlan{h, task})
		if h.Unreachable {
			continue
		}
		p.attributeToEarlierTask(task, h)
		if isOwnError := h.Follows == ""; isOwnError {
			h.suggestUnselectedTasks(task, unselected())
		}
	}
	return failures
}

// noteIndispensableHosts sets needsAll, which says that a task cannot do without its unreachable hosts. That is evident if the
// task has tried to reach a host although --limit excludes it.
func (p *planner) noteIndispensableHosts(h *HostPlan) {
	if slices.ContainsFunc(h.Away, func(unreachable Away) bool { return !p.e.limitAllows(unreachable.Host) }) {
		h.needsAll = true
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
	// Unreached means that the task has failed only because of an unreachable host that it can do without. The task itself is
	// fine then, and its objects from earlier runs still exist.
	t.Unreached = h.Unreachable && !h.needsAll
	if !n.isClusterWide() {
		t.Host = h.Host
	}
	return t
}

// attributeToEarlierTask removes the problems of a plan that an earlier task's failure explains. A plan has either a list of
// refusals or one plain error. If no problem is left, the plan names the earlier task instead.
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
