package report

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// AcceptedText is one line on a problem that was excused.
func AcceptedText(r module.Reading) string {
	saw, _, _ := strings.Cut(r.Saw, "\n")
	return Clean(r.Problem + ": " + saw + " (" + r.Override + ")")
}

// acceptedLines begin with an empty line, unless there are none.
func (l Look) acceptedLines(accepted []module.Reading) []string {
	if len(accepted) == 0 {
		return nil
	}
	lines := []string{"", l.paint(caution, "Accepted problems:")}
	for _, r := range accepted {
		lines = append(lines, l.beside("  - ", plain, AcceptedText(r))...)
	}
	return lines
}

// remedyLines begin with an empty line, unless there are none. They are not wrapped, so that they can be copied.
func (l Look) remedyLines(r *remedy.Remedy, commands ...string) []string {
	lines := lists.Map(remedy.LinesWith(r.Map(l.Advice), commands...), Clean)
	if len(lines) == 0 {
		return nil
	}
	lines[0] = l.paint(strong, lines[0])
	return append([]string{""}, lines...)
}

var incidentOverride = lazy.Compile(`(refused: ` + module.IncidentGate + `(?:\n  .*)*?)\n +override: --accept .*`)

func withoutIncidentOverrides(text string) string {
	return incidentOverride.ReplaceAllString(text, "$1")
}

// withoutRemedy removes the rollback command and the acceptance from the incidents in a run's log. The summary ranks them.
func withoutRemedy(text string) string {
	return withoutIncidentOverrides(rollbacks.WithoutCommand(text))
}

func withoutRemedies(problems []Problem) []Problem {
	return lists.Map(problems, func(p Problem) Problem {
		p.Text = withoutRemedy(p.Text)
		return p
	})
}

// writeParagraph takes lines that begin with an empty one.
func (v *planView) writeParagraph(lines []string) {
	if len(lines) > 0 {
		v.paragraph()
		v.lines(lines[1:])
	}
}

// oncePerName leaves out the refusals whose problem an earlier task or node has reported.
func oncePerName(problems []Problem) []Problem {
	seen := map[[2]string]bool{}
	return lists.Filter(problems, func(p Problem) bool {
		if p.name() == "" {
			return true
		}
		key := [2]string{p.name(), p.refusal.Override}
		first := !seen[key]
		seen[key] = true
		return first
	})
}

// withoutRepeatedOffers drops each fix and --accept that the remedy has. Values for the same argument would replace each other,
// so only the last of those refusals keeps an override, which is for all of them.
func withoutRepeatedOffers(problems []Problem, all *remedy.Remedy) []Problem {
	if all == nil {
		return problems
	}
	offer := func(i int, override string) {
		r := *problems[i].refusal
		r.Override = override
		if override == "" && all.HasFixOf(&r) {
			r.Fix = ""
		}
		problems[i].Text = r.Error()
	}
	byArgument := map[string][]int{}
	for i, p := range problems {
		if p.refusal == nil {
			continue
		}
		covered := p.refusal.Override == "" || (len(remedy.Preferred(p.refusal)) > 0 && len(all.Arguments) > 0)
		if covered && p.refusal.Fix != "" && all.HasFixOf(p.refusal) { // an override would come before its fix
			offer(i, "")
			continue
		}
		if module.OverrideOf(p.refusal) == permit.Accept(p.name()) && slices.Contains(all.Accept, p.name()) {
			offer(i, "")
		}
		if choices := remedy.Preferred(p.refusal); len(choices) == 1 && !slices.Contains(all.Arguments, choices[0].Arguments) {
			byArgument[choices[0].Text] = append(byArgument[choices[0].Text], i)
		}
	}
	for _, argument := range all.Arguments {
		name, _, _ := strings.Cut(argument, "=")
		if rivals := byArgument[name]; len(rivals) > 1 {
			for _, i := range rivals {
				offer(i, "")
			}
			flag := strings.TrimSpace(remedy.Flags("--arg", []string{argument}))
			offer(rivals[len(rivals)-1], flag+"  # for "+Count(len(rivals), "problem"))
		}
	}
	return problems
}

func (p *Page) acceptedSection() pageSection {
	t := pageTable{Columns: pageColumns("problem", "saw", "reason", "first at")}
	var names []string
	for _, r := range p.Gates {
		listed := slices.Contains(names, r.Problem) || slices.Contains(names, checks.ClusterWide(r.Problem))
		if r.Problem != "" && r.Override != "" && !listed {
			names = append(names, r.Problem)
			t.add(r.Problem, pageMarked(r.Saw, "warn"), r.Override, p.clock(r.At))
		}
	}
	return pageSection{ID: "accepted", Title: "Accepted problems", Tables: []pageTable{t}}
}
