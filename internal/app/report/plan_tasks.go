package report

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// This file writes the tasks of a plan with their changes.

// nameWidth is the column in which the tasks' first remark stands.
func (v *planView) nameWidth() int {
	width := 0
	for _, t := range v.plan.Tasks {
		width = max(width, textWidth(v.taskTitle(t.Module, stepName(t.Step, v.plan.Runbook))))
	}
	return min(width, 40) + 2
}

func (v *planView) task(t engine.TaskPlan) {
	name := stepName(t.Step, v.plan.Runbook)
	title := v.taskTitle(t.Module, name)
	heading := func(mark, remark string) {
		v.line("%s %s%s", mark, pad(title+"  ", v.column), remark)
	}
	changes := taskChanges(t)
	switch {
	case hasPrinted(t) && !hasErrors(t):
		heading(v.statusSymbol(event.OK), v.paint(dim, "prints"))
		v.writePrinted(t)
	case hasOnlyChecks(t):
		v.hanging(v.paint(caution, "?")+" "+pad(title+"  ", v.column), dim, checkRemark(t))
		asked := v.gates(t)
		if listed := sharedCheck(t) == "" && v.writeChecks(t); asked || listed {
			v.line("")
		}
		return
	case t.Skipped != "":
		heading(v.noteMark(), v.paint(dim, "skipped: "+t.Skipped))
		return
	case t.Code == reasons.SecondPlan:
		v.secondPlan(t)
		return
	case t.Deferred != "":
		heading(v.paint(caution, "?"), v.paint(caution, deferredTaskText(t)))
		if len(changes) == 0 {
			return
		}
	case len(changes) == 0 && hasErrors(t):
		heading(v.statusSymbol(event.Failed), v.paint(bad, whyNotPlanned(t)))
	case len(changes) == 0 && len(deferredHosts(t)) == 0:
		heading(v.statusSymbol(event.OK), v.paint(dim, "nothing to do"))
		if v.gates(t) {
			v.line("")
		}
		return
	case len(changes) == 0:
		heading(v.paint(caution, "?"), v.paint(caution, "not known yet"))
	default:
		mark, r := taskSymbol(changes)
		heading(v.paint(r, mark), v.paint(dim, changeCount(changes)))
	}
	asked := v.gates(t)
	v.taskBody(t)
	v.deferred(t)
	v.writeChecks(t)
	if asked || len(changes) > 0 || len(deferredHosts(t)) > 0 {
		v.line("")
	}
}

// taskSymbol is the symbol of a task's changes, of which there is at least one.
func taskSymbol(changes []plannedChange) (string, role) {
	mark, r := symbol(changes[0].Change)
	for _, c := range changes[1:] {
		if other, _ := symbol(c.Change); other != mark && (mark != "+" || other != ">") { // a guest is created, then started
			mark, r = "~", caution
		}
	}
	return mark, r
}

// withForecasts writes the tasks. If many changes are forecasts, each reason follows once, with its tasks.
func (v *planView) withForecasts(tasks func()) {
	var reasons folded[string]
	count := 0
	for _, t := range v.plan.Tasks {
		for _, g := range groupChanges(taskChanges(t)) {
			if g.Predicted != "" {
				count++
				reasons.add(g.Predicted, stepName(t.Step, v.plan.Runbook))
			}
		}
	}
	v.listed = count > manyTasks && !v.short && !v.folded
	if tasks(); !v.listed {
		return
	}
	v.paragraph()
	v.line("%s", v.paint(strong, "Forecasts (these changes are planned again during the run):"))
	for _, reason := range reasons.keys {
		v.hanging("  - ", plain, reason+" ("+strings.Join(reasons.on[reason], ", ")+")")
	}
}

// eachChange yields the changes of a task on all hosts, each with its host and its condition.
func eachChange(t engine.TaskPlan) iter.Seq[plannedChange] {
	return func(yield func(plannedChange) bool) {
		itemChanges(t)(func(_ string, c plannedChange) bool { return yield(c) })
	}
}

// itemChanges is eachChange with the item of each.
func itemChanges(t engine.TaskPlan) iter.Seq2[string, plannedChange] {
	return func(yield func(string, plannedChange) bool) {
		for _, h := range t.Hosts {
			for _, c := range h.Changes {
				c.Host = cmp.Or(c.Host, h.Host)
				if !yield(h.Item, plannedChange{c, cleanCondition(h.Condition)}) {
					return
				}
			}
		}
	}
}

func taskChanges(t engine.TaskPlan) []plannedChange {
	return slices.AppendSeq(make([]plannedChange, 0, len(t.Hosts)), eachChange(t))
}

func hasErrors(t engine.TaskPlan) bool {
	return slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool { return h.Error != "" })
}

// whyNotPlanned names the earlier task if the problem is all that task's, which is told below.
func whyNotPlanned(t engine.TaskPlan) string {
	text := ""
	for _, h := range t.Hosts {
		switch {
		case h.Error == "":
		case len(h.Refused) > 0 && !slices.ContainsFunc(h.Refused, func(r *module.Refusal) bool { return r.Decision == "" }):
			return "needs your decisions"
		case h.Follows == "" || text != "" && text != h.Error:
			return "cannot be planned"
		default:
			text = h.Error
		}
	}
	return Clean(text)
}

func deferredHosts(t engine.TaskPlan) []engine.HostPlan {
	return lists.Filter(t.Hosts, func(h engine.HostPlan) bool { return h.Deferred != "" })
}

func (v *planView) changes(changes []plannedChange) {
	groups := groupChanges(changes)
	width := 0
	for _, g := range groups {
		width = max(width, len(hostList(g.hosts, 3)))
	}
	for _, g := range groups {
		if v.listed {
			g.Predicted = ""
		}
		mark, r := symbol(g.Change)
		hosts, notes := pad(hostList(g.hosts, 3), width), changeNotes(g.Change)
		if all := v.hosts(g.hosts, 3); all != hostList(g.hosts, 3) { // too many for the column
			notes = slices.Insert(notes, 0, "on "+all)
		}
		indent := v.writeChange("    "+v.paint(r, mark)+" "+hosts+"  ", besideForecast(g.plannedChange))
		for _, note := range notes {
			v.lines(v.beside(indent, caution, note))
		}
		for _, detail := range v.changeDetail(g.Change, v.Width-len(indent)) {
			v.line("%s%s", indent, detail)
		}
	}
}

// changeNotes are what a reader must know beside the change itself.
func changeNotes(c module.Change) []string {
	var notes []string
	if risk := riskNote(c); risk != "" {
		notes = append(notes, risk)
	}
	if c.Undo != nil {
		notes = append(notes, "temporary; afterwards: "+Clean(c.Undo.Summary))
	}
	if c.Predicted != "" {
		notes = append(notes, "forecast: "+Clean(c.Predicted))
	}
	return notes
}

// riskNote says what a change interrupts or destroys, as exactly as its fields tell.
func riskNote(c module.Change) string {
	switch {
	case c.Risk == module.RiskDestructive:
		return "cannot be reverted"
	case c.Risk != module.RiskDisruptive:
		return ""
	case len(c.Impact.Stops) == 1 && c.Impact.Stops[0].If != "":
		return "stops a guest only if " + c.Impact.Stops[0].If
	case len(c.Impact.Stops) > 0:
		return "stops " + Count(len(c.Impact.Stops), "guest")
	case len(c.Impact.Outages) > 0:
		return "causes an outage"
	case c.Action == module.Reboot:
		return "offline during the reboot"
	case len(c.Impact.Packages) > 0:
		return "the packages may restart their services"
	}
	return "may interrupt a service"
}

// secondPlan is one line for all tasks after a checkpoint, at the first of them. The plan's last lines name them.
func (v *planView) secondPlan(t engine.TaskPlan) {
	later := lists.Filter(v.plan.Tasks, func(x engine.TaskPlan) bool { return x.Code == reasons.SecondPlan })
	if later[0].Step == t.Step {
		v.hanging(v.paint(caution, "?")+" ", caution, fmt.Sprintf("%s, starting with task %s, will be planned and approved separately after the tasks above",
			Count(len(later), "task"), stepName(t.Step, v.plan.Runbook)))
	}
}

func (v *planView) deferred(t engine.TaskPlan) {
	var reasons folded[string]
	for _, h := range deferredHosts(t) {
		reasons.add(h.Deferred, h.Host)
	}
	for _, reason := range reasons.keys {
		v.hanging("    "+v.paint(caution, "?")+" "+v.hosts(reasons.on[reason], 3)+"  ", plain, deferredText(reason))
	}
}
