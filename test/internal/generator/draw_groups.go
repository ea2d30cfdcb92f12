package generator

import (
	"fmt"
	"slices"
)

// maxDepth is how many groups can be around a task.
const maxDepth = 3

// drawStep adds a task or a group.
func (d *drawer) drawStep() {
	if d.block != "" && len(d.places) == 0 && d.extra(14) {
		d.drawCallInHook()
		return
	}
	if len(d.places) < maxDepth && d.extra(3) {
		d.drawCallInLoop()
		return
	}
	if len(d.places) < maxDepth && len(d.Tasks) < 10 && d.extra(27) {
		d.drawGroup()
		return
	}
	d.drawTask()
}

func (d *drawer) drawGroup() {
	g, outer := d.newGroup(), d.places
	d.groups = append(d.groups, g)
	for _, part := range g.parts {
		d.places = append(slices.Clone(outer), place{g, part})
		d.drawStep()
		if d.chance(d.failureChance(g, part)) {
			t := d.newTask()
			d.drawFailingCommand(t)
			d.addTask(t)
		}
		if part == body || d.chance(20) {
			d.drawStep()
		}
	}
	if g.isRunbook() {
		d.drawOutput(g)
	}
	d.places = outer
	if g.output.isSet() {
		d.addLogCommand(both("got-%s", inText(Expr{"task." + g.name + ".answer", g.output.Jinja})))
	}
	if g.isRunbook() {
		d.drawRunbookHandler(g)
	}
}

// failureChance is the percentage of parts that get a failing command. Most rescues have to run.
func (d *drawer) failureChance(g *group, part part) int {
	switch {
	case part == body && slices.Contains(g.parts, rescue):
		return 75
	case catcherOf(d.places) != nil:
		return 12
	}
	return 0
}

func (d *drawer) newGroup() *group {
	g := &group{name: fmt.Sprint("g", len(d.groups)+1), parts: []part{body}, onFailure: pick(d, []string{Stop, Continue})}
	user := &Task{places: d.places}
	if d.chance(35) {
		g.when = d.condition(user)
	}
	if d.block == "" && d.chance(20) {
		g.hosts = d.hostsFor(user)
	}
	if d.chance(60) {
		g.tags = d.drawTags()
	}
	if d.chance(60) {
		g.parts = pick(d, [][]part{{body}, {body, rescue}, {body, rescue}, {body, always}, {body, rescue, always}})
		return g
	}
	g.argument = both("for-%s", inText(self))
	if source := d.printer(); source != nil && d.chance(60) {
		g.argument = both("%s-%s", g.argument, inText(stdout(source)))
	}
	if outer := runbookOf(d.places); outer != nil {
		g.argument = both("%s-%s", g.argument, inText(argumentOf(outer)))
	}
	return g
}

// hostsFor draws some of the hosts that the groups around a task have.
func (d *drawer) hostsFor(t *Task) []string {
	if outer := t.hosts(); outer != nil {
		return []string{pick(d, outer)}
	}
	return d.someHosts()
}

// drawRunbookHandler adds a command that runs where a used runbook has changed or failed, if each host has its own answer.
func (d *drawer) drawRunbookHandler(g *group) {
	tasks, status := d.tasksIn(g, body), "changed"
	undefined := func(t *Task) bool {
		return t.Once || (t.MayFail && t.Loop.isSet()) || runbookOf(t.places).loop.isSet() // the playbook keeps only the last item's result
	}
	if g.hosts != nil || slices.ContainsFunc(tasks, undefined) {
		return
	}
	if slices.ContainsFunc(tasks, func(t *Task) bool { return t.MayFail }) && d.chance(60) {
		status = "failed"
	}
	t := d.newTask()
	t.Kind = Command
	t.Once = false
	t.When = runbookEnded(g, tasks, status)
	t.Text = logAction(t, both(status))
	d.Tasks = append(d.Tasks, t)
}

// helperFor makes a task that runs wherever another task does, to be added before that task.
func (d *drawer) helperFor(t *Task, suffix string, kind Kind) *Task {
	return &Task{
		Name: t.Name + "_" + suffix, Kind: kind, Block: t.Block, Tags: []string{"always"}, OnFailure: Stop, places: t.places,
	}
}

// newLocal gives a template a name in the current runbook.
func (d *drawer) newLocal(value Expr) Expr {
	name := fmt.Sprint("l", len(d.locals)+1, "_value")
	d.locals = append(d.locals, local{name, value, runbookOf(d.places)})
	return Expr{"local." + name, name}
}

// drawOwnFiles draws a list of files that differs by host: a variable, or the output of a read that it adds.
func (d *drawer) drawOwnFiles(t *Task) Expr {
	names := ownFiles
	if d.chance(50) {
		names = d.addListing(t)
	}
	if d.chance(40) {
		return d.newLocal(inText(names))
	}
	return names
}

// addListing adds a read before a task, and returns the names of the files that it finds.
func (d *drawer) addListing(t *Task) Expr {
	read := d.helperFor(t, "list", Read)
	read.Text = both("ls %s | grep -x '[abc]' || true", root)
	read.lists = true
	d.Tasks = append(d.Tasks, read)
	return stdoutLines(read)
}
