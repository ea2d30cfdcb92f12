package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/zclconf/go-cty/cty"
)

// A guest policy says what a drain does with a guest that cannot migrate live. A site usually sets its policies only
// for rolling_upgrade, in a defaults block or a schedule. This file passes them on to the other built-in runbooks that
// drain nodes. A runbook's own arguments take precedence, then the schedules, then the upgrade's defaults.
//
// rollbacks.Upgrade and rollbacks.Runbook are the names of the upgrade and rollback runbooks. A `given` is the value of
// an argument with its source.

// runbooksInheritingPolicies are the built-in runbooks that inherit the upgrade's guest policies. replace_node does not: a guest that
// stays on its node would be lost.
var runbooksInheritingPolicies = []string{"maintenance", rollbacks.Runbook, "rolling_reboot", "rolling_restart", "major_upgrade"}

// inheritPolicies adds the upgrade's values for the arguments that have none, and notes their sources for the plan.
func (bu *builder) inheritPolicies(values map[string]given, declared []*Variable, runbook string) {
	_, redefinedBySite := bu.l.decls.runbooks.get(runbook)
	if redefinedBySite || !slices.Contains(runbooksInheritingPolicies, runbook) {
		return
	}
	inherited := bu.effectiveDefaults().inheritedBy(runbook)
	scheduled, agreed := bu.l.scheduledPolicies(bu.cluster)
	if !agreed {
		bu.notes = append(bu.notes, "The cluster's upgrade schedules have different guest policies, so pxrun does not use any of these policies.")
	}
	maps.Copy(inherited, scheduled)
	bySource := map[string][]string{}
	for name, g := range inherited {
		if _, set := values[name]; set || !slices.Contains(namesOf(declared), name) {
			continue
		}
		values[name] = g
		if stock.Inherited.Includes(name) { // a guest policy, and not one of the rollback's overrides
			bySource[g.from] = append(bySource[g.from], name)
		}
	}
	for _, source := range slices.Sorted(maps.Keys(bySource)) {
		bu.notes = append(bu.notes, rollbacks.PolicyNote(source, bySource[source]))
	}
}

// inheritedBy returns the arguments that a built-in runbook inherits from the defaults block of rolling_upgrade.
func (d siteDefaults) inheritedBy(runbook string) map[string]given {
	inherited := map[string]given{}
	for name, g := range d[rollbacks.Upgrade] {
		policy := slices.Contains(runbooksInheritingPolicies, runbook) && stock.Inherited.Includes(name)
		// The rollback also inherits the upgrade's overrides. Otherwise pxrun would refuse the rollback command that it
		// suggests.
		advised := runbook == rollbacks.Runbook && stock.Advised.Includes(name)
		if policy || advised {
			g.from = fmt.Sprintf("defaults %q", rollbacks.Upgrade)
			inherited[name] = g
		}
	}
	return inherited
}

// scheduledPolicies are the guest policies of a cluster's upgrade schedules, if all that set any agree. They are taken
// as a whole, since one argument may hold the exceptions to another.
func (l *loader) scheduledPolicies(c *clusterDecl) (policies map[string]given, agreed bool) {
	if _, own := l.decls.runbooks.get(rollbacks.Upgrade); own || c == nil {
		return nil, true
	}
	var all []map[string]given
	l.quietly(func() { // the schedules are loaded after the runbooks, and report their problems then
		all = lists.Map(l.decls.schedules.order, func(name string) map[string]given { return l.policiesOfSchedule(name, c) })
	})
	same := func(a, b given) bool { return a.value.RawEquals(b.value) }
	for _, one := range all {
		if len(policies) == 0 {
			policies = one
		} else if len(one) > 0 && !maps.EqualFunc(policies, one, same) {
			return nil, false
		}
	}
	return policies, true
}

// policiesOfSchedule is empty unless the schedule is enabled and upgrades the cluster.
func (l *loader) policiesOfSchedule(name string, c *clusterDecl) map[string]given {
	content, _ := contentOf(l.decls.schedules.byName[name], scheduleSchema)
	var s Schedule
	if attr := content.Attributes["runbook"]; attr != nil {
		s.Runbook = l.nameReference(attr.Expr, "runbook", stockNames(), "")
	}
	if s.Runbook != rollbacks.Upgrade {
		return nil
	}
	schedules := scheduleLoader{loader: l}
	clusters, several := schedules.clusters(s, content)
	if !several {
		clusters = []string{schedules.cluster(s, content.Attributes["cluster"])}
	}
	if !slices.Contains(clusters, c.name) {
		return nil
	}
	a := l.attributes(content, scope{cluster: c})
	enabled := true
	a.flag("enabled", &enabled)
	var values map[string]cty.Value
	a.object("arguments", &values)
	policies := map[string]given{}
	for argument, v := range values {
		usable := v.IsWhollyKnown() && !v.IsNull() && !v.ContainsMarked() // secrets are marked
		if enabled && usable && stock.Inherited.Includes(argument) {
			policies[argument] = given{value: v, from: fmt.Sprintf("schedule %q", name), at: a.from["arguments"].Expr.Range()}
		}
	}
	return policies
}
