package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/zclconf/go-cty/cty"
)

// A guest policy says what a drain does with a guest that cannot migrate live. A site usually sets its policies only
// for rolling_upgrade, in a defaults block or a schedule. This file passes them on to the other built-in runbooks that
// drain nodes. A runbook's own arguments take precedence, then the schedules, then the upgrade's defaults.
//
// rollbacks.UpgradeRunbook and rollbacks.RunbookName are the names of the upgrade and rollback runbooks. A `given` is the value of
// an argument with its source.

// runbooksInheritingPolicies are the built-in runbooks that inherit the upgrade's guest policies. replace_node does not: a guest that
// stays on its node would be lost.
var runbooksInheritingPolicies = []string{"maintenance", rollbacks.RunbookName, "rolling_reboot", "rolling_restart", "major_upgrade"}

// inheritPolicies fills the gaps in values, the arguments given to a runbook, with the upgrade's values. declared lists
// the arguments that the runbook accepts. A note in the plan says where each policy comes from.
func (bu *builder) inheritPolicies(values map[string]given, declared []*Variable, runbook string) {
	_, redefinedBySite := bu.l.decls.runbooks.get(runbook)
	if redefinedBySite || !slices.Contains(runbooksInheritingPolicies, runbook) {
		return
	}
	inherited := bu.effectiveDefaults().inheritedBy(runbook)
	scheduled, agreed := bu.l.scheduledPolicies(bu.cluster)
	if !agreed {
		bu.notes = append(bu.notes,
			"The cluster's upgrade schedules have different guest policies, so pxrun does not use any of these policies.")
	}
	maps.Copy(inherited, scheduled)
	bySource := map[string][]string{} // the names of the inherited policies
	for name, g := range inherited {
		if _, set := values[name]; set || !slices.Contains(namesOf(declared), name) {
			continue
		}
		values[name] = g
		if isGuestPolicyArgument(name) {
			bySource[g.from] = append(bySource[g.from], name)
		}
	}
	for _, source := range slices.Sorted(maps.Keys(bySource)) {
		bu.notes = append(bu.notes, rollbacks.PolicyNote(source, bySource[source]))
	}
}

func isGuestPolicyArgument(name string) bool { return stock.Inherited.Includes(name) }

// inheritedBy returns the arguments that a built-in runbook inherits from the defaults block of rolling_upgrade.
func (d siteDefaults) inheritedBy(runbook string) map[string]given {
	inherited := map[string]given{}
	for name, g := range d[rollbacks.UpgradeRunbook] {
		policy := slices.Contains(runbooksInheritingPolicies, runbook) && isGuestPolicyArgument(name)
		// After a failed upgrade, pxrun suggests a rollback command. The rollback inherits further arguments, including the
		// upgrade's overrides of safety checks, because pxrun would otherwise refuse that command.
		neededByRollback := runbook == rollbacks.RunbookName && stock.Advised.Includes(name)
		returnsGuests := runbook == "rolling_reboot" && name == "bring_home"
		if policy || neededByRollback || returnsGuests {
			g.from = fmt.Sprintf("defaults %q", rollbacks.UpgradeRunbook)
			inherited[name] = g
		}
	}
	return inherited
}

// scheduledPolicies are the guest policies of a cluster's upgrade schedules, if all that set any agree. They are taken
// as a whole, since one argument may hold the exceptions to another.
func (l *loader) scheduledPolicies(c *clusterDecl) (policies map[string]given, agreed bool) {
	if _, redefinedBySite := l.decls.runbooks.get(rollbacks.UpgradeRunbook); redefinedBySite || c == nil {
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
	if !slices.Contains(l.clustersUpgradedBySchedule(content), c.name) {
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
		if enabled && usable && isGuestPolicyArgument(argument) {
			policies[argument] = given{value: v, from: fmt.Sprintf("schedule %q", name), at: a.from["arguments"].Expr.Range()}
		}
	}
	return policies
}

// clustersUpgradedBySchedule returns the clusters of a schedule block, or nil if it does not run rolling_upgrade.
func (l *loader) clustersUpgradedBySchedule(content *hcl.BodyContent) []string {
	var s Schedule
	if attr := content.Attributes["runbook"]; attr != nil {
		s.Runbook = l.nameReference(attr.Expr, "runbook", stockNames(), "")
	}
	if s.Runbook != rollbacks.UpgradeRunbook {
		return nil
	}
	schedules := scheduleLoader{loader: l}
	if clusters, several := schedules.clusters(s, content); several {
		return clusters
	}
	return []string{schedules.cluster(s, content.Attributes["cluster"])}
}
