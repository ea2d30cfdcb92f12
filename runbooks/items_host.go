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
// On a host without the variable disks, this for_each fails. skipInvalidItems suppresses that error. Since the items differ
// between hosts, dryRunEachHost validates the task separately for each host.
//
// Evaluating t.Items or t.When gives a value, errors, or an engine.Unknown, which means that the value is not known yet.

// skipInvalidItems wraps t.Items so that an error in for_each is ignored on hosts where the task's condition is false.
// conditionUses lists what that condition refers to.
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
		// for_each has failed, so the condition must be evaluated without an item.
		current.Item = nil
		holds, undecided, problems := t.When(current)
		// A condition that refers to `each`, and lacks nothing else, can never be decided.
		needsItem := undecided != nil && conditionUses.each && !conditionUses.awaitsRun(current)
		if holds || needsItem || problems.HasErrors() {
			return nil, nil, diags // The error in for_each stands.
		}
		// Either the condition is false, and the host has no items, or the run will decide.
		return nil, undecided, nil
	}
}

// awaitsRun reports whether an expression uses facts or results that are not available yet.
func (u uses) awaitsRun(current engine.Scope) bool {
	return (u.facts && !hasFacts(current.Facts)) || slices.ContainsFunc(u.tasks, func(t taskUse) bool { return !t.known(current) })
}

// dryRunEachHost evaluates a task's condition and arguments while the site is loaded, only to report their errors. It stops at
// the first host with an error.
func (bu *builder) dryRunEachHost(t *engine.Task, a *arguments, when condition, hosts []string) {
	var hostsWithUnknownItems []string
	anyHostHasItems := false
	for _, name := range hosts {
		host, _ := bu.l.site.Host(name)
		items, unknown, diags := t.Items(engine.Scope{Host: &host})
		reportedBefore := len(bu.l.diags) // Both report and dryRunItems append to this list.
		bu.l.report(diags)
		if unknown != nil {
			hostsWithUnknownItems = append(hostsWithUnknownItems, name)
		}
		if len(items) > 0 {
			anyHostHasItems = true
			bu.dryRunItems(a, when, []string{name}, items)
		}
		// Add "This applies to pve1." to the errors that this host has caused.
		if ofHost := annotateErrors(bu.l.diags[reportedBefore:], name); ofHost.HasErrors() {
			return
		}
	}
	// Where there was no item to try, validate at least the arguments that need none.
	if !anyHostHasItems || len(hostsWithUnknownItems) > 0 {
		bu.dryRunItems(a, when, hostsWithUnknownItems, nil)
	}
}
