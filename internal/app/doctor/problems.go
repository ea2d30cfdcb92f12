package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/readings"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

// Problems are messages by the name of their problem. Those that the catalogue does not name are refused:NODE:TASK and
// error:NODE:TASK.
type Problems map[string]string

// Names are sorted.
func (p Problems) Names() []string { return slices.Sorted(maps.Keys(p)) }

// ProblemsOf lists what status and the plan have found.
func ProblemsOf(d controller.Diagnosis) Problems {
	p := Problems{}
	p.addFindings(d.Status.Findings)
	if d.Status.Maintenance != nil {
		p.addFindings(d.Status.Maintenance.Findings)
	}
	for _, n := range d.Status.Nodes {
		p.addResult(n.Name, "status", nil, n.Error)
	}
	for _, r := range d.Status.Readiness {
		p.addResult("", "readiness", r.Problems, "")
	}
	if d.PlanErr != nil {
		p.addResult("", "plan", nil, d.PlanErr.Error())
		return p
	}
	for _, t := range d.Plan.Tasks {
		for _, h := range t.Hosts {
			if h.Follows == "" {
				p.addResult(h.Host, t.Module, h.Refused, h.Error)
			}
		}
	}
	for _, b := range d.Plan.Blocks {
		p.addResult("", "plan", b.Refused, b.Error)
	}
	return p
}

func (p Problems) addFindings(findings []pve.Finding) {
	for _, f := range findings {
		p[cmp.Or(f.Name, f.Problem().Name())] = f.Saw
		for _, folded := range f.Folded {
			p[folded.Name()] = f.Saw
		}
	}
}

func (p Problems) addResult(host, task string, refused module.Refusals, failure string) {
	for _, r := range refused {
		p[cmp.Or(r.Problem, "refused:"+cmp.Or(r.Host, host)+":"+task)] = r.Saw
	}
	if len(refused) == 0 && failure != "" {
		p["error:"+host+":"+task] = failure
	}
}

// summarize says for each node which answers pxrun has understood.
func summarize(report Report, problems Problems) (found []Finding) {
	others := problems.Names()
	for _, node := range report.Nodes {
		if node.Unreachable != "" {
			found = append(found, warning(node.Name, "not read: "+node.Unreachable, ""))
			continue
		}
		notUnderstood := func(name string) bool {
			return strings.HasPrefix(name, "read:"+node.Name+":") || strings.HasPrefix(name, "error:"+node.Name+":")
		}
		reads := lists.Filter(report.Reads, func(r readings.Read) bool {
			return slices.ContainsFunc(r.Answers, func(a readings.Answer) bool { return a.Host == node.Name })
		})
		own := lists.Map(lists.Filter(others, notUnderstood), func(name string) string { return name + ": " + problems[name] })
		others = slices.DeleteFunc(others, notUnderstood)
		for _, r := range reads {
			for _, a := range r.Answers {
				if a.Host == node.Name && a.Unread != "" {
					own = lists.AppendNew(own, "the read "+r.Name+" ("+a.Unread+")")
				}
			}
		}
		if len(own) == 0 {
			found = append(found, ok(node.Name, fmt.Sprintf("%d reads, all understood", len(reads))))
		} else {
			found = append(found, warning(node.Name, fmt.Sprintf("%d reads, understood except for:\n%s", len(reads), strings.Join(own, "\n")), ""))
		}
	}
	if len(others) > 0 {
		found = append(found, warning("other findings", strings.Join(others, ", "), ""))
	}
	return found
}
