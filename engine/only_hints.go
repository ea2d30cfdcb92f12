package engine

import (
	"strings"

	"github.com/pxrun/pxrun/internal/plan/depends"
)

// With "--only web", the plan of a guest may fail because the task that creates its storage is not selected. This file adds a
// hint to such an error: "add --only storage". Package depends matches the error with what the unselected tasks would create.

// unselectedTask describes what an unselected task or item would create.
type unselectedTask struct {
	depends.Task
	flag string // the flag that would select it: "--only storage"
}

// suggestUnselectedTasks adds the hint to the failed plan of task t: to each of its refusals, or else to its plain error.
func (h *HostPlan) suggestUnselectedTasks(t depends.Task, unselected []unselectedTask) {
	if hint := unselectedTaskHint(t, h.Error, unselected); len(h.Refused) == 0 && hint != "" {
		h.Error += "; " + hint
	}
	for i, r := range h.Refused {
		if hint := unselectedTaskHint(t, r.Saw, unselected); hint != "" {
			refusal := *r
			refusal.Fix = hint
			if r.Fix != "" {
				refusal.Fix += "; or " + r.Fix
			}
			h.Refused[i] = &refusal
			h.Error = h.Refused.Error()
		}
	}
}

// unselectedTaskHint returns the hint for one problem of task t, or "". It first looks for tasks that create an object which t
// names. Only if there are none does it accept general prerequisites, such as the task that creates the cluster.
func unselectedTaskHint(t depends.Task, problem string, unselected []unselectedTask) string {
	for _, byName := range []bool{true, false} {
		var flags []string
		for _, u := range unselected {
			if u.ExclusionExplains(t, problem, byName) {
				flags = append(flags, u.flag)
			}
		}
		if len(flags) > 0 {
			return "this task may depend on a task that is not selected: add " + strings.Join(flags, " ")
		}
	}
	return ""
}

// unselectedUpTo describes the tasks and items up to n that the selection leaves out, as far as their arguments are known.
// It includes n, because one of its items may need another.
func (p *planner) unselectedUpTo(n *node) (all []unselectedTask) {
	s := p.b.rb.only
	if s == nil {
		return nil
	}
	for _, other := range s.fullBook.nodes[:n.index+1] {
		for part, item := range s.itemRefs(other) {
			if isTaskItself := other.index == n.index && item == nil; s.covers(part) || isTaskItself {
				continue
			}
			h := &HostPlan{args: other.task.Module.NewArgs()} // The task has no plan, and describeDependencies needs only its arguments.
			if args, _, _ := other.task.Args(Scope{Item: item}); args != nil {
				h.args = args
			}
			all = append(all, unselectedTask{p.describeDependencies(other, h), s.onlyFlag(part)})
		}
	}
	return all
}
