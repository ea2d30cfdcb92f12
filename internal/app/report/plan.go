package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/remedy"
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
		v.plan.Tasks = lists.Filter(v.plan.Tasks, func(t engine.TaskPlan) bool { return t.Code != reasons.NotSelected })
	}
	v.writeDoneBefore()
	if v.column = v.nameWidth(); v.isScreen() && v.plan.Empty() && len(v.plan.Blocks) > 0 {
		v.writeOtherTasks()
	} else if v.short || v.folded {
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
	text := v.paint(strong, "Plan for "+v.plan.Runbook) + onCluster(v.plan.Cluster)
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
		hosts = lists.AppendNew(hosts, t.On...)
		for _, h := range t.Hosts {
			hosts = lists.AppendNew(hosts, h.Host)
			for _, c := range h.Changes {
				hosts = lists.AppendNew(hosts, c.Host)
			}
		}
	}
	return slices.DeleteFunc(hosts, func(host string) bool { return host == "" })
}

// problemsOf lists the errors and refusals of a plan. With merge, alike refusals of several guests are one.
func problemsOf(plan *engine.Plan, merge bool) (problems []Problem) {
	add := func(host, text string, r *module.Refusal) {
		// A host that cannot be reached fails every task in the same way.
		if r != nil && remedy.IsUnreadNode(r) {
			problems = slices.DeleteFunc(problems, func(p Problem) bool { return p.Host == host && p.refusal == nil })
		}
		repeats := func(p Problem) bool {
			isUnread := p.refusal != nil && remedy.IsUnreadNode(p.refusal)
			return p.Host == host && (p.Text == text || isUnread)
		}
		if !slices.ContainsFunc(problems, repeats) {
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
