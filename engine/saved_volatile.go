package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Before a saved plan is applied, it is compared with a new plan. A task that uses a volatile read, such as the current time,
// has other values in every plan. The comparison therefore works on a copy of the plan without those values.

// withHosts copies a plan, and applies an edit such as keepComparedValues to each copied HostPlan.
func (p *Plan) withHosts(edit func(*HostPlan)) *Plan {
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

// keepComparedValues sets h.Changes to what is compared. Normally that is every change, including those that the plan does not
// show. If the task uses a volatile read, its own changes keep only the fields that the read cannot alter.
func (h *HostPlan) keepComparedValues() {
	if !h.usesVolatileRead {
		h.Changes = slices.Concat(h.Changes, h.hiddenChanges)
		return
	}
	h.Changes = lists.Map(withoutQuestions(h.Changes), func(c module.Change) module.Change {
		if isFromHook(c) {
			return c
		}
		return module.Change{Host: c.Host, Action: c.Action, Risk: c.Risk, Before: c.Before}
	})
}
