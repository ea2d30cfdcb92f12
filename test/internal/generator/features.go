package generator

import (
	"maps"
	"slices"
	"strings"
)

// Played records which features have had an effect in runs, rather than just being in a program.
type Played map[string]bool

// Add records that a task has ended on a host with a status.
func (played Played) Add(p *Program, t *Task, status string) {
	if !slices.Contains([]string{"ok", "changed", "failed"}, status) {
		return
	}
	for name, has := range p.features(t, status) {
		if has {
			played[name] = true
		}
	}
}

// Missing lists the features that have not been played.
func (played Played) Missing() []string {
	all := slices.Sorted(maps.Keys(new(Program).features(new(Task), "")))
	return slices.DeleteFunc(all, func(name string) bool { return played[name] })
}

func (p *Program) features(t *Task, status string) map[string]bool {
	within := func(fits func(place) bool) bool { return slices.ContainsFunc(t.places, fits) }
	changed, loop := status == "changed", p.withDefinitions(t.Loop.HCL)
	text := p.withDefinitions(t.Text.HCL)
	return map[string]bool{
		"nested blocks":           len(slices.DeleteFunc(slices.Clone(t.places), place.isRunbook)) > 1,
		"when of a block":         within(func(in place) bool { return !in.isRunbook() && in.when.isSet() }),
		"when of a runbook":       within(func(in place) bool { return in.isRunbook() && in.when.isSet() }),
		"hosts of a group":        within(func(in place) bool { return in.hosts != nil }),
		"tags of a group":         within(func(in place) bool { return in.tags != nil && len(p.Tags) > 0 }),
		"rescue":                  within(func(in place) bool { return in.part == rescue }),
		"always":                  within(func(in place) bool { return in.part == always }),
		"ignore":                  status == "failed" && t.OnFailure == Ignore,
		"self in an argument":     strings.Contains(t.Text.HCL, "arg."),
		"result of a runbook":     strings.Contains(t.When.HCL, "task.g"),
		"local":                   strings.Contains(t.Text.HCL, "local."),
		"loop over variables":     changed && strings.Contains(loop, "self.vars"),
		"loop over output":        changed && p.LoopsOverOutput(t),
		"failed_when":             t.FailedWhen.isSet(),
		"changed_when":            t.ChangedWhen.isSet(),
		"script":                  t.Script,
		"debug":                   t.Kind == Debug,
		"system account":          changed && t.Kind == Account,
		"insert_after":            changed && t.InsertAfter != "",
		"replace":                 changed && t.Kind == Replace,
		"copy of a tree":          changed && t.Kind == Tree,
		"call in a rolling block": t.Block != "" && within(func(in place) bool { return in.isRunbook() && in.hook == "" }),
		"call in a hook":          t.InHook(),
		"call in a loop":          within(func(in place) bool { return in.loop.isSet() }),
		"output of a runbook":     strings.Contains(text, ".answer"),
		"stderr":                  strings.Contains(text, ".stderr"),
		"facts of another host":   strings.Contains(text, ".facts"),
		"delegate by host":        t.Delegate == toPeer,
		"number as text":          t.Text == inText(fileCount),
		"overwrite":               status == "ok" && t.keeps,
		"copy on the host":        changed && t.Kind == Copy,
		"recursive ownership":     changed && t.owner != "",
		"symbolic mode":           changed && slices.Contains(symbolicModes, t.Mode),
		"append":                  changed && t.account.appends,
		"another user":            t.user != "",
		"package file":            changed && t.Kind == Package,
		"removal of a tree":       changed && t.Kind == NoTree,
	}
}

// LoopsOverOutput reports whether the items of a task come from the output of another one.
func (p *Program) LoopsOverOutput(t *Task) bool {
	return strings.Contains(p.withDefinitions(t.Loop.HCL), ".stdout")
}
