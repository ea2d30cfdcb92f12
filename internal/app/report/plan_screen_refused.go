package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// refusalLines leaves room in 24 lines for the warnings above a refusal, and for the end of the run below it.
const refusalLines = 19

// outageChecks are the checks that a node's outage usually fails too.
var outageChecks = []string{"votes", "ceph", "ceph_stop", "ceph_recovery"}

// refusalScreen shows each problem once, with its fix, and no tasks. If that is too long, options give way, the riskiest first.
func (l Look) refusalScreen(p *engine.Plan) string {
	problems := oncePerName(problemsOf(p, true))
	if !slices.ContainsFunc(problems, func(p Problem) bool { return p.name() != "" }) {
		return "" // errors are best understood beside their tasks
	}
	offers := p.Remedy.Offers()
	if slices.ContainsFunc(problems, isOfflineNode) { // the outage comes first
		offers = nil
	}
	for {
		v := &planView{Look: l, plan: p, short: true}
		v.heading()
		if !ListsOf(p).Empty() {
			v.lists()
			v.paragraph()
		}
		v.writeRefusals(problems)
		v.writeOffers(offers)
		v.paragraph()
		v.line("%s -v shows more options.", v.paint(bad, "This plan cannot be applied."))
		last := len(offers) - 1
		fits := strings.Count(ansi.Hardwrap(v.String(), l.Width, true), "\n") <= refusalLines
		if fits || last < 0 || offers[last].Kind == remedy.KindPolicy { // a policy is the only fix for its guests
			return v.String()
		}
		offers = offers[:last]
	}
}

func isOfflineNode(p Problem) bool { return checks.CheckOf(p.name()) == "offline" }

// writeRefusals merges the problems that have the same heading and fix. While a node is offline, its usual effects are only named.
func (v *planView) writeRefusals(problems []Problem) {
	offline := slices.ContainsFunc(problems, isOfflineNode)
	type cause struct{ heading, advice string }
	var causes folded[cause]
	var unnamed []Problem
	var effects []string
	for _, p := range problems {
		isMoreExact := func(other Problem) bool { return other.name() == p.name() && hasOwnOverride(other.refusal) }
		switch r := p.refusal; {
		case r != nil && r.Decision != "":
		case p.name() == "":
			unnamed = append(unnamed, p)
		case checks.CheckOf(r.Problem) == "disk" && !hasOwnOverride(r) && slices.ContainsFunc(problems, isMoreExact):
		case offline && slices.Contains(outageChecks, checks.CheckOf(p.name())):
			effects = append(effects, p.name())
		default:
			causes.add(cause{r.Gate, v.adviceFor(r)}, withNode(r.Host, cmp.Or(r.Saw, r.Want))+" ("+r.Problem+")")
		}
	}
	for _, c := range causes.keys {
		separator := " "
		if len(causes.on[c]) > 1 {
			separator = "\n"
		}
		v.hanging(v.statusSymbol(event.Failed)+" ", plain, c.heading+":"+separator+strings.Join(causes.on[c], "\n"))
		if c.advice != "" {
			v.line("%s", v.Fold(Clean(v.Advice(c.advice))))
		}
	}
	v.WriteString(v.Problems(withoutRepeatedOffers(unnamed, v.plan.Remedy)))
	if len(effects) > 0 {
		v.hanging(v.statusSymbol(event.Failed)+" ", plain, "Check again when all nodes are online: "+hostList(effects, 8))
	}
}

// hasOwnOverride reports whether a refusal has an override other than --accept.
func hasOwnOverride(r *module.Refusal) bool {
	return r.Override != "" && module.OverrideOf(r) != permit.Accept(r.Problem)
}

// adviceFor is the fix of a refusal, and its override unless the remedy decides whether to offer that override.
func (v *planView) adviceFor(r *module.Refusal) string {
	var lines []string
	add := func(label, text string) {
		lines = append(lines, "    "+label+": "+strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n      "))
	}
	hasPolicy := len(remedy.Preferred(r)) > 0 && v.plan.Remedy != nil && len(v.plan.Remedy.Arguments) > 0
	if r.Fix != "" {
		add("fix", r.Fix)
	} else if r.Look != "" && !hasPolicy {
		add("check", r.Look)
	}
	if hasOwnOverride(r) && !hasPolicy {
		add("override", r.Override)
	}
	return strings.Join(lines, "\n")
}

// writeOffers shows the options that help a refused plan.
func (v *planView) writeOffers(offers []remedy.Option) {
	if len(offers) == 0 {
		return
	}
	if len(v.plan.Remedy.Obstacles) > 0 { // the plan would still be refused
		offers = lists.Filter(offers, func(o remedy.Option) bool { return o.Kind == remedy.KindPolicy })
	}
	v.paragraph()
	for _, o := range offers {
		title := o.Title()
		if o.Kind == remedy.KindPolicy {
			title = "To set a policy for these guests"
		}
		v.lines(v.offerLines(title, o))
	}
}

// offerLines show an option with its risks. The command is not wrapped, so that it can be copied.
func (l Look) offerLines(title string, o remedy.Option) []string {
	lines := []string{l.paint(strong, title+":")}
	for _, risk := range o.Risks {
		lines = append(lines, l.beside("  ", plain, "Risk of "+risk)...)
	}
	return append(lines, "  "+Clean(l.Advice(cmp.Or(o.Command, "Add these flags: "+o.Flags))))
}
