package report

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
)

// This file writes the last lines of a plan, which count its changes.

func (v *planView) total() {
	text := planCounts(v.plan)
	v.paragraph()
	if v.plan.ErrorsCaught {
		v.line("%s A run would continue, and end as failed.", v.paint(bad, "The script catches these errors."))
	} else if v.plan.Blocked() != nil {
		verdict := v.paint(bad, "This plan cannot be applied.")
		if !v.isScreen() {
			verdict += " Fix the problems above and plan again. Nothing was changed."
		}
		v.line("%s", verdict)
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
	v.hanging(v.label("Plan"), plain, text)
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
