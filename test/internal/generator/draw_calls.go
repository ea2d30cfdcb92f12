package generator

import (
	"fmt"
	"slices"
)

// drawCall adds a call of a runbook with two commands, whose order shows in the action log.
func (d *drawer) drawCall(g *group) {
	outer := d.places
	g.name = fmt.Sprint("g", len(d.groups)+1)
	g.parts = []part{body}
	d.groups = append(d.groups, g)
	d.places = append(slices.Clone(outer), place{g, body})
	d.addLogCommand(inText(argumentOf(g)))
	d.addLogCommand(d.word(&Task{places: d.places}))
	d.places = outer
}

// addLogCommand adds a command that every host runs.
func (d *drawer) addLogCommand(word Expr) *Task {
	t := d.helperFor(d.newTask(), "log", Command)
	t.Text = both("%s; echo %s", logAction(t, word), word)
	d.Tasks = append(d.Tasks, t)
	return t
}

// drawCallInLoop calls a runbook for each file that a read has found.
func (d *drawer) drawCallInLoop() {
	d.drawCall(&group{argument: inText(item), loop: d.addListing(d.newTask())})
}

// drawCallInHook adds a command to the rolling block, with a hook before it.
func (d *drawer) drawCallInHook() {
	g := &group{argument: both("hook-%s", inText(self))}
	d.drawCall(g)
	g.hook = "before_" + d.addLogCommand(both("hooked")).Name
}

// drawOutput gives the current runbook an output, if every host that passes the call has a value for it.
func (d *drawer) drawOutput(g *group) {
	if source := d.printer(); source != nil && !g.maySkip() {
		g.output = stdout(source)
	}
}
