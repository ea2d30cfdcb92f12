package ha

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/pve/ha"
)

// Placement tells a recovery of the rule, which cannot exist before its guests.
func (a *haRuleArgs) Placement(task string) (ha.Rule, bool) {
	rule := a.over(ha.Rule{})
	rule.ID = cmp.Or(a.Name, task)
	return rule, a.Ensure != "absent"
}

// Placement is the group as a rule.
func (a *haGroupArgs) Placement(task string) (ha.Rule, bool) {
	return ha.Rule{
		ID: cmp.Or(a.Name, task), Type: ha.NodeAffinity, Resources: a.Resources, Nodes: nodesOf(a.Nodes),
		Strict: or(a.Restricted, false),
	}, a.Ensure != "absent"
}

// Placement adds the guests to the rule of their group.
func (a *haResourceArgs) Placement(string) (ha.Rule, bool) {
	return ha.Rule{ID: a.Group, Resources: a.Resources}, a.Group != "" && a.Ensure != "absent"
}
