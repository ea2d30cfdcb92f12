package report

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
)

// gates shows what the scripts of a task said, hosts with the same answer together. What refuses the plan is told with the problems.
func (v *planView) gates(t engine.TaskPlan) bool {
	type answer struct {
		text string
		mark role
	}
	var order []answer
	hosts := map[answer][]string{}
	for _, h := range t.Hosts {
		if h.Error != "" {
			continue
		}
		for _, g := range h.Gates {
			a := answer{gateText(g), caution}
			if g.OK {
				a.mark = good
			}
			if hosts[a] == nil {
				order = append(order, a)
			}
			if !slices.Contains(hosts[a], h.Host) {
				hosts[a] = append(hosts[a], h.Host)
			}
		}
	}
	for _, a := range order {
		mark := "?"
		if a.mark == good {
			mark = v.pick("✓", "=")
		}
		who := v.hosts(hosts[a], 3)
		for i, line := range wrap(a.text, v.Width-len(who)-8) {
			if i > 0 {
				mark, who = " ", pad("", len(who))
			}
			v.line("    %s %s  %s", v.paint(a.mark, mark), who, line)
		}
	}
	return len(order) > 0
}

func gateText(g engine.GatePlan) string {
	text := Clean(g.Gate)
	switch {
	case g.Gate == "":
		return Clean(g.Saw)
	case g.Later != "":
		return text + " is checked during the run: " + Clean(g.Later)
	case g.OK:
		text += " is open"
	default:
		text += " is closed for now"
	}
	if g.Saw != "" {
		text += ": " + Clean(g.Saw)
	}
	if g.Took >= time.Second {
		text += " (it took " + Duration(g.Took) + ")"
	}
	return text
}
