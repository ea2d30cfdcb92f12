package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A task's for_each can depend on the host, and need not be valid on a host that skips the task:
//
//	when     = can(self.vars.disks)
//	for_each = self.vars.disks
//
// This file suppresses the error on such hosts, and validates the items of the other hosts.

// skipInvalidItems wraps t.Items so that an error in for_each is ignored on hosts where the task's condition is false.
func skipInvalidItems(t *engine.Task, conditionUses uses) {
	evaluate := t.Items
	if evaluate == nil {
		return
	}
	t.Items = func(current engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) {
		items, unknown, diags := evaluate(current)
		if !diags.HasErrors() || current.Host == nil || t.When == nil {
			return items, unknown, diags
		}
		// There are no items, so evaluate the condition without one. There are three outcomes:
		//   - It holds, fails, or needs an item: the error stands.
		//   - It awaits facts or results: the items are undecided too.
		//   - It is false: the host has no items.
		current.Item = nil
		holds, undecided, problems := t.When(current)
		needsItem := undecided != nil && conditionUses.each && !conditionUses.awaitsRun(current)
		if holds || needsItem || problems.HasErrors() {
			return nil, nil, diags
		}
		return nil, undecided, nil
	}
}

// awaitsRun reports whether facts or results are still missing.
func (u uses) awaitsRun(current engine.Scope) bool {
	return (u.facts && !hasFacts(current.Facts)) || slices.ContainsFunc(u.tasks, func(t taskUse) bool { return !t.known(current) })
}

// dryRunEachHost validates a task's arguments at load time, host by host, because its for_each depends on the host. It
// stops at the first host with an error.
func (bu *builder) dryRunEachHost(t *engine.Task, a *arguments, when condition, hosts []string) {
	var undecided []string
	checked := false
	for _, name := range hosts {
		host, _ := bu.l.site.Host(name)
		items, unknown, diags := t.Items(engine.Scope{Host: &host})
		first := len(bu.l.diags)
		bu.l.report(diags)
		if unknown != nil {
			undecided = append(undecided, name)
		}
		if len(items) > 0 {
			checked = true
			bu.dryRunItems(a, when, []string{name}, items)
		}
		ofHost := annotateErrors(bu.l.diags[first:], name) // adds the host's name in place
		if ofHost.HasErrors() {
			return
		}
	}
	if !checked || len(undecided) > 0 { // even without hosts or items, the rest of the arguments can be validated
		bu.dryRunItems(a, when, undecided, nil)
	}
}
