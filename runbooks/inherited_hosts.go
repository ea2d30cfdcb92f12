package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A step inside a block, or inside a called runbook, runs only on the hosts that the block or the calling task allows.
// If a block has hosts = ["a", "b"] and its task has hosts = ["b", "c"], the task runs on b. Host lists may depend on
// task results, so this file wraps the functions that compute them.

// hostSelector evaluates a `hosts` attribute. It returns the host names, or the reason why they are not known yet. With
// an empty scope, it returns what is known before the run.
type hostSelector = func(engine.Scope) ([]string, *engine.Unknown, diag.List)

func selectNoHosts(engine.Scope) ([]string, *engine.Unknown, diag.List) { return []string{}, nil, nil }

// limitHosts intersects a step's own hosts with the inherited hosts, and warns if none remains.
func (bu *builder) limitHosts(inherited inheritedSettings, own hostSelector, at hcl.Range) hostSelector {
	own = emptyWhereSkipped(inherited, own)
	if inherited.hosts == nil {
		return own
	}
	limited := func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		outer, outerUnknown, outerDiags := inherited.hosts(s)
		names, unknown, diags := own(s)
		unknown = cmp.Or(outerUnknown, unknown)
		diags = slices.Concat(outerDiags, diags)
		switch {
		case unknown != nil || diags.HasErrors():
			return nil, unknown, diags
		case names == nil || slices.Equal(names, outer): // nil means that the step has no list of its own
			return outer, nil, diags
		}
		return slices.DeleteFunc(slices.Clone(names), func(host string) bool { return !slices.Contains(outer, host) }), nil, diags
	}
	outer := hostsBeforeRun(inherited.hosts)
	names := hostsBeforeRun(own)
	if shared := hostsBeforeRun(limited); len(shared) == 0 && len(names) > 0 && len(outer) > 0 {
		bu.l.report(diag.Warning("No hosts", fmt.Sprintf("This step selects %s, but its block or calling task is limited to %s, so nothing will be done here. "+
			"Use delegate_to to act on another host.", summarizeHosts(names), summarizeHosts(outer)), at))
	}
	return limited
}

// limitRolling restricts a rolling block to the inherited hosts, and drops the hosts on which the inherited condition
// is false before the run.
func (bu *builder) limitRolling(r *engine.Rolling, inherited inheritedSettings) {
	// If the runbook is called in a loop over results, a host without an item for this call is dropped too.
	over := bu.hostsWithItem(inherited.hasItem, bu.limitHosts(inherited, r.Over, r.Range))
	r.Over = over
	if inherited.when.evaluate == nil { // no condition is inherited
		return
	}
	r.Over = func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		names, unknown, diags := over(s)
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			host, _ := bu.l.site.Host(name)
			return inherited.when.isFalse(engine.Scope{Host: &host})
		}), unknown, diags
	}
}

// emptyWhereSkipped wraps a list of hosts or items: where the inherited condition is false, an invalid or unknown list
// becomes empty.
func emptyWhereSkipped[T any](
	inherited inheritedSettings, list func(engine.Scope) ([]T, *engine.Unknown, diag.List),
) func(engine.Scope) ([]T, *engine.Unknown, diag.List) {
	if list == nil || inherited.when.evaluate == nil {
		return list
	}
	return func(s engine.Scope) ([]T, *engine.Unknown, diag.List) {
		all, unknown, diags := list(s)
		beforeRun := engine.Scope{Host: s.Host}
		if diags.HasErrors() && inherited.when.isFalse(s) {
			return []T{}, nil, nil
		}
		// An unknown list may still become known, so it is dropped only if no task result can change the condition.
		if unknown != nil && inherited.when.isFalse(beforeRun) {
			return []T{}, nil, nil
		}
		return all, unknown, diags
	}
}
