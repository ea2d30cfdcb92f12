package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/rights"
)

// PlanPage is what Plan shows, laid out for PageTemplates.
type PlanPage struct {
	Total string
	// Incomplete says from where a script may go another way.
	Incomplete string
	Problems   []problemGroup
	Lists      PlanLists
	Findings   []finding.Finding
	Undeclared []rights.Right
	Accepted   []module.Reading
	// Rollouts have the order of the nodes and their evacuation.
	Rollouts []pageSection
	Tasks    []pagePlanTask
}

type pagePlanTask struct {
	Name, Module string
	Remark       pageField
	Changes      []pagePlanChange
	// Conditions are the answers of its gates, and the hosts that are planned later or checked again.
	Conditions []string
}

type pagePlanChange struct {
	Symbol         pageField
	Hosts, Summary string
	Condition      string
	Notes          []pageField
	Detail         []string
}

// PlanOutlook is the part of a plan's page that is lost when the plan is saved.
type PlanOutlook struct {
	// Rows say what happens, how long it takes, what stops, and what cannot be undone.
	Rows     []outlookRow
	Warnings []string
	// UnknownArguments are the steps that show expected changes, and whose approval covers any other change too.
	UnknownArguments []string
}

type outlookRow struct{ Label, Text, Mark string }

// NewPlanOutlook needs the plan as it was made. The texts may hold secrets.
func NewPlanOutlook(p *engine.Plan) (o PlanOutlook) {
	for line := range strings.Lines(planText(p, (*planView).warnings)) {
		o.Warnings = append(o.Warnings, strings.TrimSpace(strings.TrimPrefix(line, "! ")))
	}
	for _, t := range p.Tasks {
		if hasUnknownArguments(t) {
			o.UnknownArguments = append(o.UnknownArguments, t.Step)
		}
	}
	if p.Blocked() == nil {
		outlookOf(p).rows(math.MaxInt, " → ", func(label string, r role, text string) {
			o.Rows = append(o.Rows, outlookRow{label, Clean(strings.ReplaceAll(text, hard, " ")), r.class()})
		})
	}
	return o
}

// NewPlanPage lays out a plan that may have been saved.
func NewPlanPage(p *engine.Plan) PlanPage {
	page := PlanPage{Total: planText(p, (*planView).total), Problems: groupProblems(problemsOf(p, true)), Lists: ListsOf(p)}
	for i, loss := range page.Lists.Final {
		page.Lists.Final[i].Text = strings.ReplaceAll(loss.Text, hard, " ")
	}
	page.Findings, page.Undeclared = p.Findings, p.Undeclared
	page.Accepted = p.Accepted
	page.Incomplete = planText(p, (*planView).incomplete)
	for _, t := range p.Tasks {
		page.Tasks = append(page.Tasks, newPagePlanTask(p, t))
	}
	for i, b := range p.Blocks {
		if len(b.Order)+len(b.Idle) == 0 && b.Showing == nil {
			continue
		}
		showing := cmp.Or(b.Showing, &module.Showing{Lead: []string{"Order: " + cmp.Or(strings.Join(b.Order, ", "), "no host")}})
		page.Rollouts = append(page.Rollouts, pageSection{
			ID: fmt.Sprintf("rollout-%d", i+1), Title: cmp.Or(showing.Title, b.Name), Lead: showing.Lead, Tables: pageTables(*showing, false),
			Notes: slices.AppendSeq(slices.Clone(showing.Notes), strings.Lines(planText(p, func(v *planView) { v.idle(b) }))),
		})
	}
	return page
}

// planText is a part of a plan in the terminal's words, without colour or wrapping.
func planText(p *engine.Plan, write func(*planView)) string {
	v := planView{Look: Look{Unicode: true, Whole: true}, plan: p, saved: true}
	write(&v)
	return strings.TrimSpace(v.String())
}

func newPagePlanTask(p *engine.Plan, t engine.TaskPlan) pagePlanTask {
	changes := taskChanges(t)
	task := pagePlanTask{Name: stepName(t.Step, p.Runbook), Module: t.Module, Remark: pageRemark(t, len(changes))}
	task.Conditions = slices.Collect(strings.Lines(planText(p, func(v *planView) {
		if t.Deferred != "" && len(changes) > 0 { // the page shows no remark beside changes
			v.line("? %s", deferredTaskText(t))
		}
		if wasDoneBefore(t) && !isOnlyDoneBefore(t) {
			v.line("%s%s", doneBefore, v.donePart(t))
		}
		v.gates(t)
		v.deferred(t)
		if sharedCheck(t) == "" {
			v.writeChecks(t)
		}
	})))
	for _, g := range groupChanges(changes) {
		mark, r := symbol(g.Change)
		task.Changes = append(task.Changes, pagePlanChange{
			Symbol: pageMarked(mark, r.class()), Hosts: strings.Join(g.hosts, ", "),
			Summary: strings.Join(summaryLines(g.Change), "\n"), Notes: pageNotes(g.Change),
			Condition: besideForecast(g.plannedChange).condition,
			Detail:    Look{Unicode: true, Whole: true}.detail(g.Change, 0),
		})
	}
	return task
}

// pageNotes draws the eye only to the notes on a change's risk.
func pageNotes(c module.Change) (notes []pageField) {
	for _, text := range changeNotes(c) {
		note := pageMarked(text, "dim")
		if text == riskNote(c) {
			note.Mark = "warn"
		}
		notes = append(notes, note)
	}
	return notes
}

func pageRemark(t engine.TaskPlan, changes int) pageField {
	switch {
	case hasOnlyChecks(t):
		return pageMarked(checkRemark(t), "dim")
	case isOnlyDoneBefore(t):
		return pageMarked(doneBefore+(&planView{}).donePart(t), "dim")
	case t.Skipped != "":
		return pageMarked("skipped: "+t.Skipped, "dim")
	case t.Deferred != "":
		return pageMarked(deferredTaskText(t), "warn")
	case changes > 0:
		return pageText(Count(changes, "change"))
	case hasErrors(t):
		return pageMarked(whyNotPlanned(t), "bad")
	case len(deferredHosts(t)) > 0:
		return pageMarked("not known yet", "warn")
	}
	return pageMarked("nothing to do", "dim")
}
