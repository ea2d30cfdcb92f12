package report

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// The limits of the short form of a plan.
const (
	shortRows     = 6  // of a table, besides those that are marked
	shortVariants = 3  // upgrades or reboots of one task that differ from host to host
	scriptLines   = 20 // of a script
)

// ShortPlan is Plan without -v. If the plan has a rollout, each change gets one line, and the placement of guests and the
// reasons for forecasts are left out. Problems, warnings, the start of each diff and what cannot be undone are always shown.
// On a terminal, built-in rollouts and refusals are shorter still: see planScreen.
func ShortPlan(w io.Writer, p *engine.Plan, l Look) error {
	if text := l.planScreen(p); text != "" {
		_, err := io.WriteString(w, text)
		return err
	}
	rollout := slices.ContainsFunc(p.Blocks, func(b engine.BlockPlan) bool { return b.Rounds > 0 })
	_, err := io.WriteString(w, l.fitting(func(folded bool) string {
		return (&planView{Look: l, plan: p, short: rollout, folded: folded && !rollout}).render()
	}))
	return err
}

// shortTasks lists the changes of all tasks, and names the other tasks in one line.
func (v *planView) shortTasks(all []string) {
	who := func(hosts []string) string {
		if len(hosts) > 1 && len(lists.SortedSet(hosts)) == len(all) {
			return "all"
		}
		return hostList(hosts, 3)
	}
	nameWidth := 0
	for _, t := range v.plan.Tasks {
		if width := textWidth(stepName(t.Step, v.plan.Runbook)); width <= 20 && len(taskChanges(t)) > 0 {
			nameWidth = max(nameWidth, width)
		}
	}
	var done, skipped []string
	for _, t := range v.plan.Tasks {
		name := stepName(t.Step, v.plan.Runbook)
		switch changes := taskChanges(t); {
		case isOnlyDoneBefore(t), v.sharesCheckLine(t) && len(remarks(t)) == 0:
		case t.Skipped != "":
			skipped = append(skipped, name)
		case t.Deferred != "" || hasErrors(t) || len(deferredHosts(t)) > 0 || hasClosedGate(t), hasPrinted(t):
			v.task(t)
		case len(changes) == 0 && len(remarks(t)) == 0:
			done = append(done, name)
		default:
			for _, text := range remarks(t) {
				v.hanging(v.noteMark()+" "+pad(name, nameWidth)+"  ", plain, text)
			}
			v.shortChanges(pad(name, nameWidth), changes, who, "")
		}
	}
	most := len(done)
	if v.writeCheckedAgain() { // the tasks with nothing to do then take one line, so that the plan does not grow
		most = v.namesThatFit("= "+nothingToDo, done)
	}
	if len(done) > 0 {
		v.hanging(v.statusSymbol(event.OK)+" ", dim, nothingToDo+hostList(done, most))
	}
	if len(skipped) > 0 {
		v.hanging(v.noteMark()+" ", dim, "skipped: "+strings.Join(skipped, ", "))
	}
}

// nothingToDo begins the line of the tasks that the run leaves alone.
const nothingToDo = "nothing to do: "

// namesThatFit is how many names hostList can show on one line after a label; at least one.
func (v *planView) namesThatFit(label string, names []string) int {
	most := len(names)
	for most > 1 && v.Width > 0 && textWidth(label+hostList(names, most)) > v.Width {
		most--
	}
	return most
}

// remarks are what a task tells the approver besides its changes and gates, such as the backups of a recovery.
func remarks(t engine.TaskPlan) (texts []string) {
	for _, h := range t.Hosts {
		for _, g := range h.Gates {
			if g.Gate == "" {
				texts = lists.AppendNew(texts, gateText(g))
			}
		}
	}
	return texts
}

func hasClosedGate(t engine.TaskPlan) bool {
	return slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool {
		return slices.ContainsFunc(h.Gates, func(g engine.GatePlan) bool { return !g.OK && g.Later == "" })
	})
}

func (v *planView) shortChanges(name string, changes []plannedChange, who func([]string) string, margin string) {
	if v.folded {
		v.foldedChanges(name, changes, who, margin)
		return
	}
	variants, label := 0, ""
	if name != "" {
		label = v.paint(strong, name) + "  "
	}
	var folded []string
	for _, g := range groupChanges(changes) {
		final := g.Risk == module.RiskDestructive || g.Final != ""
		packages := len(g.Impact.Packages) > 0
		if (packages || g.Action == module.Reboot) && !final { // the list of packages and the summary cover these
			if variants++; variants > shortVariants {
				folded = lists.AppendNew(folded, g.hosts...)
				continue
			}
		}
		mark, r := symbol(g.Change)
		head := margin + v.paint(r, mark) + " " + label + pad(who(g.hosts), 4) + "  "
		showsForecast := g.Predicted != "" && (packages || final)
		if showsForecast {
			g.plannedChange = besideForecast(g.plannedChange)
		}
		indent := v.writeChange(head, g.plannedChange)
		if showsForecast {
			v.hanging(indent, dim, "forecast: "+g.Predicted)
		}
		for _, detail := range v.changeDetail(g.Change, v.Width-4) { // a diff needs the whole width
			v.line("    %s", detail)
		}
	}
	if len(folded) > 0 {
		v.hanging(margin+"  "+pad("", textWidth(label)), dim, "and similar changes on "+hostList(folded, 3))
	}
}

// hanging writes a text beside a label, and returns the indent at which it continues.
func (v *planView) hanging(label string, r role, text string) (indent string) {
	indent = pad("", textWidth(label))
	if v.Width > 0 && len(indent) > v.Width*2/3 { // too little room beside it
		v.line("%s", strings.TrimRight(label, " "))
		label, indent = "    ", "    "
	}
	v.lines(v.beside(label, r, text))
	return indent
}

// changeText is the text of a change; without -v, the beginning of a long script.
func (v *planView) changeText(c module.Change) string {
	lines := summaryLines(c)
	if !v.Whole && len(lines) > scriptLines+1 {
		lines = append(lines[:scriptLines], fmt.Sprintf("(%s; -v shows them)", Count(len(lines)-scriptLines, "more line")))
	}
	return strings.Join(lines, "\n")
}

// changeDetail leaves out packages, which have a list of their own.
func (v *planView) changeDetail(c module.Change, room int) []string {
	if len(c.Impact.Packages) > 0 {
		return nil
	}
	return v.detail(c, room)
}

// shortShowing writes the sentences of a course and its tables without their details.
func (v *planView) shortShowing(s module.Showing) {
	for _, text := range s.Lead {
		v.hanging("", plain, text)
	}
	hidden := func(t module.Table) bool { // what blocks the run is listed at the end of the plan
		return t.Detail || slices.ContainsFunc(t.Columns, func(c module.Column) bool { return c.Name == "override" })
	}
	for i, t := range slices.DeleteFunc(slices.Clone(s.Tables), hidden) {
		if blocking := slices.Contains(slices.Collect(maps.Values(t.Marks)), "block"); i > 0 || blocking {
			v.paragraph()
			v.hanging("", strong, t.Title)
		}
		short := shortTable(t)
		v.lines(v.table(short))
		if more := len(t.Rows) - len(short.Rows); more > 0 {
			v.line("  %s", v.paint(dim, "and "+Count(more, "more row")))
		}
	}
}

// shortTable has the first rows of a table and all that are marked, without the columns for details.
func shortTable(t module.Table) module.Table {
	short := module.Table{Marks: map[int]string{}}
	short.Columns = slices.DeleteFunc(slices.Clone(t.Columns), func(c module.Column) bool { return c.Detail })
	for i, row := range t.Rows {
		if i >= shortRows && t.Marks[i] == "" && len(t.Rows) > shortRows+1 {
			continue
		}
		var cells []string
		for k, cell := range row[:min(len(row), len(t.Columns))] {
			if !t.Columns[k].Detail {
				cells = append(cells, cell)
			}
		}
		short.Marks[len(short.Rows)], short.Rows = t.Marks[i], append(short.Rows, cells)
	}
	return short
}
