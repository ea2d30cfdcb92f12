package engine

import (
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Suppose that one task runs `date`, and another task writes the output to a file. The file's content then differs between
// the plan and the run, so the plan is always stale. The fix is volatile = true in the first task.
//
// This file adds that advice to the error. A plan can turn out to be stale at two times: when the run reaches the task
// (addVolatileAdvice), or when a saved plan is compared with a new one (volatileAdvice).

// addVolatileAdvice adds the advice to err if that is a *StaleError. h is the task's plan, and may be nil.
func (h *HostPlan) addVolatileAdvice(err error) error {
	if stale, ok := errors.AsType[*StaleError](err); ok && h != nil {
		stale.Differences = append(stale.Differences, adviseVolatile(h.possiblyVolatileReads)...)
	}
	return err
}

// volatileAdvice returns the advice for the tasks whose changes differ between the saved plan p and the new plan.
func (p *Plan) volatileAdvice(now *Plan) (advice []string) {
	saved := p.changesByKey()
	for _, t := range now.Tasks {
		for _, h := range t.Hosts {
			followsAdviceAlready := h.usesVolatileRead
			if !followsAdviceAlready && h.mayDifferFromSaved(t.Step, saved) {
				advice = lists.AppendNew(advice, adviseVolatile(h.possiblyVolatileReads)...)
			}
		}
	}
	return advice
}

// mayDifferFromSaved compares each change of a task with the saved one. That includes the changes that the plan computes
// but does not show, because it leaves the task to the run.
func (h *HostPlan) mayDifferFromSaved(step string, saved map[changeKey]module.Change) bool {
	shown := withoutQuestions(h.Changes)
	for _, c := range slices.Concat(shown, h.deferredChanges) {
		if isSensitive := h.hidden[c.ID] != nil; isSensitive { // Its values are not saved, so they may differ.
			return true
		}
		was := saved[changeKey{step, h.Host, h.Item, c.ID}]
		if was.Text() != c.Text() || valueDigest(was.After) != valueDigest(c.After) {
			return true
		}
	}
	return false
}

// adviseVolatile returns one line for each read-only task whose output the stale task uses.
func adviseVolatile(readOnlyTasks []string) []string {
	return lists.Map(readOnlyTasks, func(name string) string {
		return "if task " + name + " is meant to print a different value each time, set volatile = true in that task"
	})
}
