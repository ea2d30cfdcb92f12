package report

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// PlanLists is what an admin weighs before approving a plan, collected from all of its tasks.
type PlanLists struct {
	Repairs, Decisions, Final []PlanItem
}

// PlanItem is one entry of PlanLists, with the hosts that share it.
type PlanItem struct {
	// Name is the key of a decision in the argument decided.
	Name string
	Text string
	// Detail is the command of a repair, or the advice for a decision.
	Detail string
	Hosts  []string
}

// ListsOf collects the repairs, open decisions and losses of a plan, in the plan's order.
func ListsOf(p *engine.Plan) PlanLists {
	var l PlanLists
	for _, t := range p.Tasks {
		for c := range eachChange(t) {
			if c.Repair != "" {
				l.Repairs = withItem(l.Repairs, PlanItem{Text: c.Text(), Detail: c.Repair}, c.Host)
			}
			for _, effect := range c.Impact.Lasting {
				l.Final = withItem(l.Final, PlanItem{Text: withCondition(effect, c.condition)}, c.Host)
			}
			if loss := c.Loss(); loss != "" {
				if c.Final != "" && len(t.Hosts) < len(t.On) { // a step for the whole cluster, on whichever node it is made
					c.Host = ""
				}
				l.Final = withItem(l.Final, PlanItem{Text: withCondition(headline(loss), c.condition)}, c.Host)
			}
		}
		for _, h := range t.Hosts {
			for _, r := range h.Refused {
				if r.Decision != "" {
					l.Decisions = withItem(l.Decisions, PlanItem{Name: r.Decision, Text: r.Saw, Detail: r.Fix}, cmp.Or(r.Host, h.Host))
				}
			}
		}
	}
	return l
}

func withItem(items []PlanItem, item PlanItem, host string) []PlanItem {
	i := slices.IndexFunc(items, func(o PlanItem) bool { return o.Name == item.Name && o.Text == item.Text && o.Detail == item.Detail })
	if i < 0 {
		i, items = len(items), append(items, item)
	}
	if host != "" {
		items[i].Hosts = lists.AppendNew(items[i].Hosts, host)
	}
	return items
}

// Empty reports whether all three lists are empty.
func (l PlanLists) Empty() bool { return len(l.Repairs)+len(l.Decisions)+len(l.Final) == 0 }

// lists shows the lists together: that nothing is left to decide is worth a line.
func (v *planView) lists() {
	l := ListsOf(v.plan)
	if len(l.Repairs)+len(l.Decisions) > 0 {
		// Commands are not wrapped, so that they can be copied.
		v.list("pxrun will fix", v.paint(caution, "~"), l.Repairs, 0)
		v.list("You decide", v.paint(bad, "?"), l.Decisions, v.Width)
		v.answers(l.Decisions)
	}
	if !l.Empty() && v.plan.Blocked() != nil { // or else its summary has the final steps
		v.list("Final: cannot be undone", v.paint(bad, "!"), l.Final, v.Width)
	}
}

func (v *planView) list(title, mark string, items []PlanItem, detailWidth int) {
	v.paragraph()
	v.line("%s", v.paint(strong, title))
	if len(items) == 0 {
		v.line("  %s", v.paint(dim, "nothing"))
	}
	for _, item := range items {
		head := cmp.Or(item.Name, item.Text)
		if len(item.Hosts) > 0 {
			head += " (" + v.hosts(item.Hosts, 5) + ")"
		}
		v.hanging("  "+mark+" ", plain, head)
		if item.Name != "" {
			v.indented(plain, item.Text, v.Width)
		}
		v.indented(dim, item.Detail, detailWidth)
	}
}

func (v *planView) indented(r role, text string, width int) {
	if text = strings.TrimSpace(text); text != "" {
		v.lines(Look{Color: v.Color, Width: width}.beside("      ", r, text))
	}
}

// answers prints the argument to fill in. Its answers are empty, so pasting it decides nothing.
func (v *planView) answers(decisions []PlanItem) {
	if len(decisions) == 0 {
		return
	}
	var keys []string
	width := 0
	for _, d := range decisions {
		if key := strconv.Quote(d.Name); !slices.Contains(keys, key) {
			keys, width = append(keys, key), max(width, len(key))
		}
	}
	v.line("\n  Answer each item in your own words. Put the answers in the task or pass them with --arg 'decided={...}':\n")
	v.line("    decided = {")
	for _, key := range keys {
		v.line(`      %s = ""`, pad(key, width))
	}
	v.line("    }")
	v.line("\n  Put your earlier and new answers in one map. A second map would replace the first map.")
}
