package rights

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// To find undeclared access, a module lists the users, keys or permissions ("rights") that exist, and asks for each
// whether a task of the site declares it. This file answers that from the tasks' arguments, without running any
// runbook. Some arguments are known only during a run, so Tasks.Judge may also answer that a runbook perhaps declares
// the right.

// Site returns the tasks that use one of the modules on any of the hosts. It covers all runbooks, regardless of what
// the run selects.
type Site func(hosts []string, modules ...string) Tasks

// Task is a task, or one of its items, as far as it is known without a run.
type Task struct {
	Runbook, Module, Label string
	// Running means that the current command plans the task's runbook.
	Running bool
	// Values has the arguments that are given, each as a list. Unknown names those that only a run knows.
	Values  map[string][]string
	Unknown []string
	// Opaque says that no argument is known.
	Opaque bool
	// Off means that the task's condition is false for all hosts and items. A run with other values may still have granted
	// the access.
	Off bool
}

// Open reports whether an argument's value is known only during a run.
func (t Task) Open(name string) bool { return t.Opaque || slices.Contains(t.Unknown, name) }

// Gives reports whether the task is known to set an argument at all, even to an empty list.
func (t Task) Gives(name string) bool {
	_, given := t.Values[name]
	return given
}

// Has reports whether value is among the known values of an argument, as "ops" is in groups = ["dev", "ops"].
func (t Task) Has(name, value string) bool { return slices.Contains(t.Values[name], value) }

// Absent reports whether the task removes what it names.
func (t Task) Absent() bool { return t.Has("ensure", "absent") }

// Tasks are in the order of the files.
type Tasks []Task

// Of keeps the tasks of a module.
func (all Tasks) Of(module string) Tasks {
	return lists.Filter(all, func(t Task) bool { return t.Module == module })
}

// Values returns the values of an argument from all tasks.
func (all Tasks) Values(name string) (values []string) {
	for _, t := range all {
		values = append(values, t.Values[name]...)
	}
	return values
}

// Running reports whether the current command plans one of the tasks.
func (all Tasks) Running() bool {
	return slices.ContainsFunc(all, func(t Task) bool { return t.Running })
}

// Counted returns the tasks whose declarations count. module is the module that looks for undeclared access. If one of its
// tasks sets ignore_runbooks = ["old"], the tasks of the runbook "old" are left out, unless the current command plans it.
func (all Tasks) Counted(module string) Tasks {
	ignored := lists.Filter(all.Of(module), func(t Task) bool { return !t.Off }).Values("ignore_runbooks")
	return lists.Filter(all, func(t Task) bool { return t.Running || !slices.Contains(ignored, t.Runbook) })
}

// Index returns a function that looks tasks up by an argument. Index("id")("ben@pve") returns the tasks with that id, and
// those whose id is known only during a run.
func (all Tasks) Index(name string) func(value string) Tasks {
	byValue := map[string]Tasks{}
	for _, t := range all {
		for _, value := range t.Values[name] {
			byValue[value] = append(byValue[value], t)
		}
	}
	open := lists.Filter(all, func(t Task) bool { return t.Open(name) })
	return func(value string) Tasks { return slices.Concat(byValue[value], open) }
}

// With identifies a right by the arguments of a task that would declare it. For example, With{"id": "ben@pve", "groups": "ops"}
// is that user's membership in that group.
type With map[string]string

// Verdict says whether the tasks declare a right.
type Verdict struct {
	// Declared means that a task grants the right, and Removed that a task of the current command revokes it.
	Declared, Removed bool
	// Doubt is a runbook that may grant it.
	Doubt string
}

// Settled reports whether a task grants or revokes the right.
func (v Verdict) Settled() bool { return v.Declared || v.Removed }

// Judge returns the verdict on the right that the wanted argument values identify.
func (all Tasks) Judge(wanted With) (v Verdict) {
	for _, t := range all {
		sure, possible := t.matches(wanted)
		switch {
		case t.Absent(): // a removal counts only if the current command will certainly perform it
			v.Removed = v.Removed || (sure && t.Running)
		case sure && !t.Off:
			v.Declared = true
		case possible: // an argument is unknown, or the task is switched off
			v.Doubt = t.Runbook
		}
	}
	return v
}

// matches reports whether the task is sure to have all wanted values, and whether it may have them during a run.
func (t Task) matches(wanted With) (sure, possible bool) {
	sure, possible = true, true
	for name, value := range wanted {
		sure = sure && t.Has(name, value)
		possible = possible && (t.Has(name, value) || t.Open(name))
	}
	return sure, possible
}
