package runbooks

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// uses is what a set of expressions takes from the moment and place of their evaluation. Expressions that use nothing
// are evaluated once for all hosts.
type uses struct {
	self, facts, each bool
	tasks             []taskUse
	reading           resultUsage
	// named are the references to local and arg, as far as the runbook has bindings of that kind.
	named []ref
	// arguments says that arg is used. secrets are the names of the secrets that are used.
	arguments bool
	secrets   []string
}

// taskUse is one reference to the result of a task.
type taskUse struct {
	name    string // "" for a reference to all tasks: task[…]
	attr    string // "" for the whole result
	results bool   // its results on all hosts are needed
	written string // "task.members.changed"
	item    string // the KEY of task.NAME.items[KEY], if it is written out
	// env is that of the runbook which has the task.
	env       *environment
	reference *hcl.Traversal
	// indirect says that the reference stands in a binding. The other two say which questions bindings ask of it.
	indirect, asksChange, asksFailure bool
}

// shapes are the tasks that the reference may mean.
func (t taskUse) shapes() []*taskShape {
	if t.name == "" {
		return valuesOf(slices.Sorted(maps.Keys(t.env.tasks)), func(name string) *taskShape { return t.env.tasks[name] })
	}
	if shape := t.env.tasks[t.name]; shape != nil {
		return []*taskShape{shape}
	}
	return nil
}

// usesOf includes what the references use through bindings.
func (e *environment) usesOf(traversals []hcl.Traversal) uses {
	var u uses
	for _, t := range traversals {
		switch t.RootName() {
		case "self":
			u.self = true
			if attr, ok := step(t, 1); !ok || attr == "facts" {
				u.facts = true
			}
		case factsName:
			u.self, u.facts = true, true
		case "each":
			u.each = true
		case "task":
			name, _ := step(t, 1)
			attr, ok := step(t, 2)
			item, _ := e.itemKey(t, nil, nil)
			u.tasks = append(u.tasks, taskUse{
				name: name, attr: attr, results: !ok || attr == "results", written: written(t[:min(len(t), 3)]),
				item: item, env: e, reference: &t,
			})
		case "secret":
			u.secrets = lists.AppendNew(u.secrets, refOf(t).name)
		case "local", "arg", itemKind:
			u.addNamed(refOf(t), e.bindings)
		}
	}
	u.addOutputDependencies()
	return u
}

func (u *uses) addNamed(r ref, all bindings) {
	u.arguments = u.arguments || r.kind == "arg"
	if len(all[r.kind]) == 0 {
		return
	}
	u.named = append(u.named, r)
	for _, b := range all.find(r) {
		u.self = u.self || b.uses.self
		u.facts = u.facts || b.uses.facts
		u.arguments = u.arguments || b.uses.arguments
		u.secrets = lists.AppendNew(u.secrets, b.uses.secrets...)
		u.tasks = append(u.tasks, b.taskResults...)
	}
}

// usesWholeCollection reports whether the items of a task are used as a whole, directly or in a binding.
func (u uses) usesWholeCollection() bool {
	return u.reading.usesWholeCollection ||
		slices.ContainsFunc(u.tasks, func(t taskUse) bool { return t.indirect && t.attr == "items" && t.item == "" })
}

// usesIn is usesOf for one expression of a task.
func (e *environment) usesIn(task string, block *engine.Rolling, expr hcl.Expression) uses {
	u := e.usesOf(expr.Variables())
	if len(u.tasks) > 0 {
		u.reading = analyzeResultUsage(task, block, expr)
	}
	return u
}

// constant reports whether the expressions have one value for all hosts, items and times.
func (u uses) constant() bool { return !u.self && !u.each && len(u.tasks) == 0 }

// reason says in words what a value that is not known yet waits for.
func (u uses) reason(known func(taskUse) bool, facts bool) string {
	var why []string
	for _, t := range u.tasks {
		if !known(t) {
			why = append(why, "uses "+t.written+", which is known once that task has run")
		}
	}
	if u.facts && !facts {
		why = append(why, "uses self.facts, which are read from the host first")
	}
	if len(why) == 0 {
		return "uses a value that is not known yet"
	}
	return strings.Join(slices.Compact(why), "; ")
}
