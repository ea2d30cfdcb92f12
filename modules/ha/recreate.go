package ha

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// recreates is the field with the ID of a rule that a change creates again.
const recreates = "recreates"

func (w *world) shownNewRule(r ha.Rule) map[string]any {
	shown := shownRule(r)
	if slices.ContainsFunc(w.former, func(old ha.Rule) bool { return old.ID == r.ID }) {
		shown[recreates] = r.ID
	}
	return shown
}

// formerRules are the rules as they were before the run. A rule is removed with its last guest, and the task that creates
// it again must keep the settings that the runbook omits. During the run, only the approved changes still have those.
func formerRules(t module.Target, present []ha.Rule) []ha.Rule {
	rules := slices.Clone(present)
	if !t.Performing() {
		return rules
	}
	for _, c := range t.Situation().Approved {
		shown, _ := c.After.(map[string]any)
		id, again := shown[recreates].(string)
		if !again {
			continue
		}
		r := ha.Rule{ID: id}
		r.Type, _ = shown["type"].(string)
		r.Strict, _ = shown["strict"].(bool)
		r.Disabled, _ = shown["disabled"].(bool)
		r.Comment, _ = shown["comment"].(string)
		rules = append(rules, r)
	}
	return rules
}

// defaults returns the rule whose settings apply where a task omits them: the first that exists, or existed, with one of
// the IDs.
func (w *world) defaults(kind string, ids ...string) ha.Rule {
	for _, rules := range [][]ha.Rule{w.Rules, w.former} {
		for _, id := range ids {
			if r, found := lists.Find(rules, func(r ha.Rule) bool { return r.ID == id && r.Type == kind }); found {
				return r
			}
		}
	}
	return ha.Rule{ID: ids[0]}
}

func (w *world) groupDefaults(name string) ha.Rule {
	return w.defaults(ha.NodeAffinity, name, migratedPrefix+name)
}

// recreated is the rule that a task would create now.
func (w *world) recreated(task declaredRule) ha.Rule {
	if task.group != nil {
		return task.group.over(w.groupDefaults(task.ID))
	}
	rule := task.rule.over(w.defaults(task.Type, task.ID))
	rule.ID = task.ID
	return rule
}

// warnOfRemovedRules names the restrictions that only this run remembers after the task has removed their rules.
func (w *world) warnOfRemovedRules(t module.Target) {
	if t.Performing() {
		return
	}
	for _, r := range w.before.Rules {
		if _, stays := w.Rule(r.ID); stays || !r.Strict {
			continue
		}
		task, wanted := w.runbook.home(r.ID)
		if !wanted || task.Strict || !w.recreated(task).Strict {
			continue
		}
		argument := "strict"
		if task.group != nil {
			argument = "restricted"
		}
		t.Warn("", "HA rule "+r.ID+" is deleted when its last guest is removed. The rule stays "+argument+" only if this run creates it again; "+
			"set "+argument+" = true in the rule's task so that the setting is never lost")
	}
}
