package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Before a saved plan is applied, it is compared with a new plan, and refused if they differ. But suppose that one task reads
// the current time, and another writes that time to a file. The file's new content differs in every plan. If the user declares
// the read as volatile, the comparison ignores that content. To do so, it works on an edited copy of the plan:
//
//	plan.withEditedHostPlans((*HostPlan).keepComparedValues)

// withEditedHostPlans returns a copy of the plan, in which edit has been applied to the plan of each task on each host.
func (p *Plan) withEditedHostPlans(edit func(*HostPlan)) *Plan {
	edited := *p
	edited.Tasks = slices.Clone(p.Tasks)
	for i := range edited.Tasks {
		hosts := slices.Clone(edited.Tasks[i].Hosts)
		for j := range hosts {
			edit(&hosts[j])
		}
		edited.Tasks[i].Hosts = hosts
	}
	return &edited
}

// keepComparedValues replaces h.Changes with what must be equal in both plans.
func (h *HostPlan) keepComparedValues() {
	if h.usesVolatileRead {
		realChanges := withoutQuestions(h.Changes) // A plan also lists a question to the user as a change.
		h.Changes = lists.Map(realChanges, withoutVolatileFields)
		return
	}
	// A task that is planned only during the run shows no changes. Its deferredChanges are those that it would make now.
	h.Changes = slices.Concat(h.Changes, h.deferredChanges)
}

// withoutVolatileFields keeps the place and kind of a change, and the old value. The entry for a task's before or after hook
// is compared in full.
func withoutVolatileFields(c module.Change) module.Change {
	if isFromHook(c) {
		return c
	}
	return module.Change{Host: c.Host, Action: c.Action, Risk: c.Risk, Before: c.Before}
}
