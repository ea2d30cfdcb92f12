package generator

import "slices"

// group is a block, or a task that uses a runbook of its own.
type group struct {
	name        string
	when        Expr
	hosts, tags []string
	// parts are the parts that have tasks.
	parts []part
	// argument is the text that a used runbook is given. A block has none.
	argument Expr
	// loop has the items of a call, output is what the runbook returns, and hook is the position of a call in a hook.
	loop, output Expr
	hook         string
	// onFailure is that of all tasks in a block with rescue or always, except those that ignore their failure.
	onFailure string
}

// part is a list of steps in a group, by its name in Ansible.
type part string

const (
	body   part = "block"
	rescue part = "rescue"
	always part = "always"
)

// place is a part of a group.
type place struct {
	*group
	part part
}

// local is a named value of a runbook.
type local struct {
	name string
	// value is a template. One that is a single interpolation keeps its type.
	value Expr
	// runbook is nil for the outermost runbook.
	runbook *group
}

func (g *group) isRunbook() bool { return g.argument.isSet() }

// catches reports whether a block has rescue or always.
func (g *group) catches() bool { return len(g.parts) > 1 }

// maySkip reports whether a host can get past a group without running all of its tasks.
func (g *group) maySkip() bool {
	return g.when.isSet() || g.hosts != nil || g.catches() || g.loop.isSet()
}

// runbookOf is the innermost used runbook, or nil.
func runbookOf(places []place) *group {
	for _, in := range slices.Backward(places) {
		if in.isRunbook() {
			return in.group
		}
	}
	return nil
}

// catcherOf is the outermost block with rescue or always, or nil.
func catcherOf(places []place) *group {
	if i := slices.IndexFunc(places, place.catches); i >= 0 {
		return places[i].group
	}
	return nil
}

// Catcher names the outermost block with rescue or always around a task. It is empty if there is none.
func (t *Task) Catcher() string {
	if g := catcherOf(t.places); g != nil {
		return g.name
	}
	return ""
}

// InHook reports whether a hook calls the task's runbook.
func (t *Task) InHook() bool {
	return slices.ContainsFunc(t.places, func(in place) bool { return in.hook != "" })
}

func (t *Task) isConditional() bool {
	return t.When.isSet() || slices.ContainsFunc(t.places, place.maySkip)
}

// hasTag includes the tags of the groups around a task.
func (t *Task) hasTag(tag string) bool {
	passesOn := func(in place) bool { return slices.Contains(in.tags, tag) }
	return slices.Contains(t.Tags, tag) || slices.ContainsFunc(t.places, passesOn)
}

// hosts are the hosts of a task or of the groups around it. Nil means all hosts.
func (t *Task) hosts() []string {
	hosts := t.Hosts
	for _, in := range slices.Backward(t.places) {
		if hosts == nil {
			hosts = in.hosts
		}
	}
	return hosts
}

// tasksIn lists the tasks in a part of a group, at any depth.
func (p *Program) tasksIn(g *group, part part) []*Task {
	outside := func(t *Task) bool { return !slices.Contains(t.places, place{g, part}) }
	return slices.DeleteFunc(slices.Clone(p.Tasks), outside)
}

// Handles reports whether the failure of a task is ignored or goes to a rescue that the tags select.
func (p *Program) Handles(t *Task) bool {
	rescues := func(in place) bool {
		return in.part == body && slices.ContainsFunc(p.tasksIn(in.group, rescue), p.selects)
	}
	return t.OnFailure == Ignore || slices.ContainsFunc(t.places, rescues)
}

// StopsBefore reports whether a failure ends the run, and its host skips a later task as the rest of the failed part of a block.
// A plan does not make a change conditional on such a failure, within a block or outside of one.
func (p *Program) StopsBefore(failed, later *Task) bool {
	if failed.OnFailure != Stop || p.Handles(failed) {
		return false
	}
	for _, in := range slices.Backward(failed.places) {
		if in.catches() && slices.ContainsFunc(later.places, func(other place) bool { return other.group == in.group }) {
			return slices.Contains(later.places, in)
		}
	}
	return false
}

// step is a task or a group.
type step struct {
	task  *Task
	group *group
}

// stepsOf gives the steps that adjacent tasks form within depth groups.
func stepsOf(tasks []*Task, depth int) []step {
	var steps []step
	for _, t := range tasks {
		if len(t.places) == depth {
			steps = append(steps, step{task: t})
		} else {
			steps = append(steps, step{group: t.places[depth].group})
		}
	}
	return slices.Compact(steps)
}
