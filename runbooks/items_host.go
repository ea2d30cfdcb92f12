package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// skipInvalidItems wraps t.Items so that an error in for_each is ignored on hosts where the task's condition is false.
// when lists what the condition depends on.
func skipInvalidItems(t *engine.Task, when uses) {
	evaluate := t.Items
	if evaluate == nil {
		return
	}
	t.Items = func(m moment) ([]engine.Item, *engine.Unknown, diag.List) {
		items, unknown, diags := evaluate(m)
		if !diags.HasErrors() || m.Host == nil || t.When == nil {
			return items, unknown, diags
		}
		m.Item = nil
		holds, undecided, problems := t.When(m)
		needsItem := undecided != nil && when.each && !when.awaitsRun(m)
		if holds || needsItem || problems.HasErrors() {
			return nil, nil, diags
		}
		return nil, undecided, nil
	}
}

// awaitsRun reports whether facts or results are still missing.
func (u uses) awaitsRun(m moment) bool {
	return (u.facts && !hasFacts(m.Facts)) || slices.ContainsFunc(u.tasks, func(t taskUse) bool { return !t.known(m) })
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
		if annotateErrors(bu.l.diags[first:], name).HasErrors() {
			return
		}
	}
	if !checked || len(undecided) > 0 {
		bu.dryRunItems(a, when, undecided, nil)
	}
}
