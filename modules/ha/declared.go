package ha

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// runbook answers what the HA tasks of the runbook declare, also the later ones. Evaluating all tasks is costly, so each
// list is read on first use.
type runbook struct {
	target module.Target
	rules  []declaredRule
	guests map[string][]*haResourceArgs
}

// declaredRule is an ha_group or ha_rule task.
type declaredRule struct {
	ha.Rule
	present bool
	group   *haGroupArgs // nil for an ha_rule
	rule    *haRuleArgs  // nil for an ha_group
}

func (b *runbook) allRules() []declaredRule {
	if b.rules != nil {
		return b.rules
	}
	b.rules = []declaredRule{}
	for task, args := range depends.Declared[*haGroupArgs](b.target) {
		rule, present := args.Placement(task)
		b.rules = append(b.rules, declaredRule{rule, present, args, nil})
	}
	for task, args := range depends.Declared[*haRuleArgs](b.target) {
		rule, present := args.Placement(task)
		b.rules = append(b.rules, declaredRule{rule, present, nil, args})
	}
	return b.rules
}

// allGuests returns, by guest, the ha_resource tasks that put it under HA.
func (b *runbook) allGuests() map[string][]*haResourceArgs {
	if b.guests == nil {
		b.guests = map[string][]*haResourceArgs{}
		for _, args := range depends.Declared[*haResourceArgs](b.target) {
			for _, guest := range args.Resources {
				if args.Ensure != "absent" {
					b.guests[guest] = append(b.guests[guest], args)
				}
			}
		}
	}
	return b.guests
}

// sameName reports whether two names mean one group, before or after its conversion to a rule.
func sameName(a, b string) bool {
	return strings.TrimPrefix(a, migratedPrefix) == strings.TrimPrefix(b, migratedPrefix)
}

func (b *runbook) named(name string) []declaredRule {
	return lists.Filter(b.allRules(), func(r declaredRule) bool { return sameName(r.ID, name) })
}

// home returns the task that says on which nodes the guests of a group run.
func (b *runbook) home(name string) (declaredRule, bool) {
	return lists.Find(b.named(name), func(r declaredRule) bool { return r.present && len(r.Nodes) > 0 })
}

// failback is the setting that a group gives to its guests; nil if it has none.
func (b *runbook) failback(name string) (last *bool) {
	for _, r := range b.named(name) {
		if r.present && r.group != nil {
			last = cmp.Or(r.group.Failback, last)
		}
	}
	return last
}

// ownFailback reports whether an ha_resource task sets the failback of a guest, which overrides that of its group.
func (b *runbook) ownFailback(sid string) bool {
	return slices.ContainsFunc(b.allGuests()[sid], func(a *haResourceArgs) bool { return a.Failback != nil })
}

// joins reports whether an ha_resource task puts a guest into a group.
func (b *runbook) joins(sid, name string) bool {
	return slices.ContainsFunc(b.allGuests()[sid], func(a *haResourceArgs) bool { return sameName(a.Group, name) })
}

// fills reports whether an ha_resource task puts any guest into a group.
func (b *runbook) fills(name string) bool {
	for sid := range b.allGuests() {
		if b.joins(sid, name) {
			return true
		}
	}
	return false
}

// members returns the guests that a group or rule lists, and those of its present guests that ha_resource puts there.
func (b *runbook) members(name string, listed, present []string) []string {
	joined := lists.Filter(present, func(sid string) bool { return !slices.Contains(listed, sid) && b.joins(sid, name) })
	return lists.SortedSet(listed, joined)
}

func (r declaredRule) lists(sid string) bool { return r.present && slices.Contains(r.Resources, sid) }

// releases reports whether the runbook manages a rule, and does not want a guest in it.
func (b *runbook) releases(name, sid string) bool {
	tasks := b.named(name)
	listed := slices.ContainsFunc(tasks, func(r declaredRule) bool { return r.lists(sid) })
	return len(tasks) > 0 && !listed && !b.joins(sid, name)
}

// manages reports whether a task puts a guest under HA.
func (b *runbook) manages(sid string) bool {
	enlists := func(r declaredRule) bool { return r.group != nil && r.lists(sid) }
	return len(b.allGuests()[sid]) > 0 || slices.ContainsFunc(b.allRules(), enlists)
}
