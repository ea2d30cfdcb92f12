package engine

import (
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// If a task uses the output of a read-only task that prints something else each time, its plan is always stale. The cure is
// volatile = true in the read-only task, and this file adds that advice to the error. The planner has listed the candidates
// in HostPlan.possiblyVolatileReads: the read-only tasks that a task uses, and that are not volatile.

func (h *HostPlan) volatileAdvice() []string {
	return lists.Map(h.possiblyVolatileReads, func(name string) string {
		return "if task " + name + " is meant to print a different value each time, set volatile = true in that task"
	})
}

// addVolatileAdvice tells the reader of a *StaleError how to declare a changing value. h may be nil.
func (h *HostPlan) addVolatileAdvice(err error) error {
	if stale, ok := errors.AsType[*StaleError](err); ok && h != nil {
		stale.Differences = append(stale.Differences, h.volatileAdvice()...)
	}
	return err
}

// volatileAdvice is the advice for the tasks of now that differ from the saved plan p.
func (p *Plan) volatileAdvice(now *Plan) (advice []string) {
	saved := p.changesByKey()
	for _, t := range now.Tasks {
		for _, h := range t.Hosts {
			differs := func(c module.Change) bool {
				was := saved[changeKey{t.Step, h.Host, h.Item, c.ID}]
				isSensitive := h.hidden[c.ID] != nil // Its values are not saved, so they may differ.
				return isSensitive || was.Text() != c.Text() || valueDigest(was.After) != valueDigest(c.After)
			}
			alreadyVolatile := h.usesVolatileRead
			compared := slices.Concat(acts(h.Changes), h.hiddenChanges) // the changes that the plan shows, and those that it does not
			if !alreadyVolatile && slices.ContainsFunc(compared, differs) {
				advice = lists.AppendNew(advice, h.volatileAdvice()...)
			}
		}
	}
	return advice
}
