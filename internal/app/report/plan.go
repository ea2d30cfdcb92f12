package report

import (
	"cmp"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// Plan shows all that a run would do: one paragraph a task, changes that are alike on several hosts once.
func Plan(w io.Writer, p *engine.Plan, l Look) error {
	l.Whole = true
	_, err := io.WriteString(w, (&planView{Look: l, plan: p}).render())
	return err
}

// manyTasks is how many tasks may say the same before it is said once for all of them.
const manyTasks = 5

type planView struct {
	saved bool // the plan has been saved, so it lacks what its outlook is made of
	Look
	strings.Builder
	plan    *engine.Plan
	counted bool     // a list of hosts was shortened
	short   bool     // see ShortPlan
	folded  bool     // see fitting
	listed  bool     // the reasons for forecasts have a paragraph, so no change repeats one
	column  int      // see nameWidth
	legend  []string // explains the marks of a folded plan
}

func (v *planView) render() string {
	if v.Summary {
		v.warnings()
		if v.Lab {
			v.line("Planned%s.", v.where())
		}
		v.total()
		v.incomplete()
		return strings.TrimPrefix(v.String(), "\n")
	}
	v.body()
	v.total()
	v.incomplete()
	return v.String()
}

// body writes all that precedes the total.
func (v *planView) body() {
	v.heading()
	v.plan = new(*v.plan)
	v.plan.Tasks = foldLoops(v.plan.Tasks)
	if v.plan.Partial != nil {
		selected := *v.plan
		selected.Tasks = slices.DeleteFunc(slices.Clone(selected.Tasks), func(t engine.TaskPlan) bool { return t.Code == reasons.NotSelected })
		v.plan = &selected
	}
	v.writeDoneBefore()
	if v.column = v.nameWidth(); v.short || v.folded {
		v.shortTasks(planHosts(v.plan))
	} else {
		v.withForecasts(func() {
			for _, t := range v.plan.Tasks {
				if !v.sharesCheckLine(t) && !isOnlyDoneBefore(t) {
					v.task(t)
				}
			}
			v.writeCheckedAgain()
		})
	}
	v.writeSigns()
	v.packages()
	v.blocks()
	v.writeNotices()
}

// writeNotices writes what every form of a plan shows, besides the work.
func (v *planView) writeNotices() {
	v.lists()
	v.warnings()
	v.notInEffect()
	if lines := append(v.partial(v.plan.Partial), v.offline(v.plan.Offline)...); lines != nil {
		v.paragraph()
		v.lines(lines)
	}
	v.problems()
}

func (v *planView) line(format string, args ...any) {
	fmt.Fprintf(v, format, args...)
	v.WriteByte('\n')
}

func (v *planView) lines(lines []string) { _ = writeLines(v, lines) } // a builder does not fail

// hosts is that of Look. The last line of the plan says if it has left any out.
func (v *planView) hosts(hosts []string, most int) string {
	v.counted = v.counted || !v.Whole && len(hosts) > most
	return v.Look.hosts(hosts, most)
}

// paragraph leaves one empty line.
func (v *planView) paragraph() {
	if !strings.HasSuffix(v.String(), "\n\n") {
		v.line("")
	}
}

func (v *planView) heading() {
	hosts := planHosts(v.plan)
	text := v.paint(strong, "Plan for "+v.plan.Runbook)
	if v.plan.Cluster != "" {
		text += " on cluster " + v.plan.Cluster
	}
	if len(hosts) > 0 {
		names := hostList(hosts, 5)
		if v.Width > 0 && len(hosts) > 1 && textWidth(text+" ("+names+")"+v.where()) > v.Width {
			names = Count(len(hosts), "host")
		}
		text += v.paint(dim, " ("+names+")")
	}
	v.line("%s%s\n", text, v.where())
}

// planHosts are all hosts of a plan, in the order of the task that has most of them.
func planHosts(p *engine.Plan) []string {
	var hosts []string
	tasks := slices.Clone(p.Tasks)
	slices.SortStableFunc(tasks, func(a, b engine.TaskPlan) int { return len(b.On) - len(a.On) })
	for _, t := range tasks {
		if t.Skipped != "" {
			continue
		}
		hosts = appendNew(hosts, t.On...)
		for _, h := range t.Hosts {
			hosts = appendNew(hosts, h.Host)
			for _, c := range h.Changes {
				hosts = appendNew(hosts, c.Host)
			}
		}
	}
	return slices.DeleteFunc(hosts, func(host string) bool { return host == "" })
}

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
		heading(v.paint(good, v.pick("✓", "=")), v.paint(dim, "prints"))
		v.writePrinted(t)
	case hasOnlyChecks(t):
		v.hanging(v.paint(caution, "?")+" "+pad(title+"  ", v.column), dim, checkRemark(t))
		asked := v.gates(t)
		if listed := sharedCheck(t) == "" && v.writeChecks(t); asked || listed {
			v.line("")
		}
		return
	case t.Skipped != "":
		heading(v.paint(dim, v.pick("·", "-")), v.paint(dim, "skipped: "+t.Skipped))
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
		heading(v.paint(bad, v.pick("✗", "x")), v.paint(bad, whyNotPlanned(t)))
	case len(changes) == 0 && len(deferredHosts(t)) == 0:
		heading(v.paint(good, v.pick("✓", "=")), v.paint(dim, "nothing to do"))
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
	var hosts []engine.HostPlan
	for _, h := range t.Hosts {
		if h.Deferred != "" {
			hosts = append(hosts, h)
		}
	}
	return hosts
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
	later := slices.DeleteFunc(slices.Clone(v.plan.Tasks), func(x engine.TaskPlan) bool { return x.Code != reasons.SecondPlan })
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

// problemsOf lists the errors and refusals of a plan. With merge, alike refusals of several guests are one.
func problemsOf(plan *engine.Plan, merge bool) (problems []Problem) {
	add := func(host, text string, r *module.Refusal) {
		// A host that cannot be reached fails every task in the same way.
		if !slices.ContainsFunc(problems, func(p Problem) bool { return p.Host == host && p.Text == text }) {
			problems = append(problems, Problem{host, text, r})
		}
	}
	for _, t := range plan.Tasks {
		for _, h := range t.Hosts {
			switch {
			case h.Follows != "": // told with the task that it follows
			case len(h.Refused) > 0:
				for _, r := range h.Refused {
					add(cmp.Or(r.Host, h.Host), r.Error(), r)
				}
			case len(h.Away) > 0:
				for _, away := range h.Away {
					add(away.Host, away.Error, nil)
				}
			case h.Error != "":
				add(h.Host, h.Error, nil)
			}
		}
	}
	for _, b := range plan.Blocks {
		refused := b.Refused
		if merge {
			refused = mergeGuests(refused)
		}
		for _, r := range refused {
			add(r.Host, r.Error(), r)
		}
		if b.Error != "" && len(b.Refused) == 0 {
			add("", b.Error, nil)
		}
	}
	return problems
}

func (v *planView) problems() {
	v.writeParagraph(v.acceptedLines(v.plan.Accepted))
	listed := func(p Problem) bool { return p.refusal != nil && p.refusal.Decision != "" } // under "You decide"
	if problems := slices.DeleteFunc(problemsOf(v.plan, v.short), listed); len(problems) > 0 {
		v.paragraph()
		v.WriteString(v.Problems(withoutRepeatedOffers(problems, v.plan.Remedy)))
	}
	v.writeParagraph(v.remedyLines(v.plan.Remedy))
}

func (v *planView) total() {
	text := planCounts(v.plan)
	v.paragraph()
	if v.plan.ErrorsCaught {
		v.line("%s A run would continue, and end as failed.", v.paint(bad, "The script catches these errors."))
	} else if v.plan.Blocked() != nil {
		v.line("%s Fix the problems above and plan again. Nothing was changed.", v.paint(bad, "This plan cannot be applied."))
		return
	} else if v.plan.Setbacks > 0 {
		v.line("%s A run will apply the other changes, and end as failed.", v.paint(bad, "Some changes cannot be applied."))
	} else if v.plan.Script && len(problemsOf(v.plan, false)) > 0 {
		v.line("%s The run will fail here if the problem still exists.", v.paint(bad, "The plan ends at this problem."))
	}
	if text == "" {
		if v.plan.Empty() && v.plan.Script {
			v.line("%s The script finds nothing to change.", v.paint(strong, "No changes."))
		} else if v.plan.Empty() && v.plan.Setbacks == 0 {
			v.line("%s %s", v.paint(strong, "No changes."), unchanged(v.plan.Findings, v.plan.Undeclared, v.plan.Partial))
		}
		return
	}
	o := outlookOf(v.plan)
	o.hosts = v.hosts
	switch text += "."; {
	case v.Summary:
	case (v.short || v.folded) && o.forecast && strings.HasSuffix(text, "changes)."): // without the noun, the total fits one line
		text += " Some depend on earlier tasks; -v shows all."
	case (v.short || v.folded) && o.forecast:
		text += " Some changes depend on earlier tasks; -v shows all."
	case v.short || v.folded || v.counted:
		text += " -v shows all."
	}
	text += strings.Join(v.legend, "")
	v.hanging(v.paint(strong, "Plan:")+" ", plain, text)
	if !v.saved {
		v.outlook(o)
	}
}

// planCounts says how many changes of each kind a plan has, and how many tasks are not known yet; "" if there is neither.
func planCounts(p *engine.Plan) string {
	counts := map[module.Action]int{}
	unknown, conditional := 0, 0
	for _, t := range p.Tasks {
		if t.Deferred != "" || len(deferredHosts(t)) > 0 {
			unknown++
		}
		changes := taskChanges(t)
		conditional += countConditional(changes)
		for _, c := range changes {
			if !unexpected(c.Change) {
				counts[cmp.Or(c.Action, module.Update)]++ // as symbol has it
			}
		}
	}
	var parts []string
	total := 0
	for _, kind := range []struct {
		action module.Action
		words  string
	}{{module.Create, "to create"}, {module.Update, "to update"}, {module.Delete, "to delete"}, {module.Run, "to run"}, {module.Reboot, "to reboot"}} {
		if n := counts[kind.action]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, kind.words))
			total += n
		}
	}
	text := strings.Join(parts, ", ")
	if len(parts) > 1 {
		text += " (" + Count(total, "change") + ")"
	}
	switch {
	case conditional == 1:
		text += ", of which 1 is conditional"
	case conditional > 1:
		text += fmt.Sprintf(", of which %d are conditional", conditional)
	}
	if unknown > 0 {
		if text != "" {
			text += "; "
		}
		verb := " is"
		if unknown > 1 {
			verb = " are"
		}
		text += Count(unknown, "task") + verb + " planned when earlier results are known"
	}
	return text
}
