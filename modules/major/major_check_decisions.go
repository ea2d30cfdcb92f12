package major

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/major"
)

func (a checkArgs) answer(name string) string { return strings.TrimSpace(a.Decided[name]) }

// enforce warns of notes, records the decisions that were made, and refuses for blockers and open decisions.
func (a checkArgs) enforce(t module.Target, nodes []surveyedNode) error {
	var refusals module.Refusals
	var notes []string
	noted := map[string][]string{}
	for _, n := range nodes {
		refusals = append(refusals, n.unreadable...)
		for _, f := range n.findings {
			refusal := &module.Refusal{Host: n.name, Gate: upgradeGate, Saw: f.Text, Fix: f.Advice, Advice: f.AdviceValue}
			if f.OfBoot && (f.Kind == major.Decision || f.Kind == major.Blocker) {
				refusals = append(refusals, refuseBootFinding(t, f, refusal)...)
				continue
			}
			refusal.Problem = checks.Problem{Check: "major_upgrade", Node: n.name, Subject: f.Name}.Name()
			switch f.Kind {
			case major.Fixable: // major_prepare lists it
			case major.Note:
				text := f.Text
				if f.Advice != "" {
					text = strings.TrimRight(text, ".!") + ": " + f.Advice
				}
				if noted[text] == nil {
					notes = append(notes, text)
				}
				noted[text] = append(noted[text], n.name)
			case major.Decision:
				if answer := a.answer(f.Name); answer != "" {
					t.Record(n.name, module.Reading{
						Gate: f.Name, Saw: f.Text, Override: permit.Map("decided", f.Name, answer).String(),
					})
					continue
				}
				refusal.Decision = f.Name
				module.Offer(refusal, permit.Map("decided", f.Name, "your answer"))
				refusals = append(refusals, refusal)
			case major.Blocker:
				refusals = append(refusals, refusal)
			}
		}
	}
	for _, text := range notes {
		if hosts := noted[text]; len(hosts) == 1 {
			t.Warn(hosts[0], text)
		} else {
			t.Warn("", strings.Join(hosts, ", ")+": "+text)
		}
	}
	if len(refusals) > 0 {
		return refusals
	}
	return nil
}

// unmatched has a warning for each answer to which there is no question.
func (a checkArgs) unmatched(nodes []surveyedNode) []string {
	kinds := map[string]major.Kind{}
	var open []string
	for _, n := range nodes {
		for _, id := range n.stopped.IDs {
			kinds[major.OldContainerName(id)] = major.Decision
		}
		for _, f := range n.findings {
			kinds[f.Name] = max(kinds[f.Name], f.Kind)
			if f.Kind == major.Decision && a.answer(f.Name) == "" {
				open = append(open, f.Name)
			}
		}
	}
	var warnings []string
	for _, name := range slices.Sorted(maps.Keys(a.Decided)) {
		switch hint := diag.DidYouMean(name, open); {
		case kinds[name] == major.Blocker:
			warnings = append(warnings, fmt.Sprintf("decided: %q cannot be accepted with a decision. Fix the cause of this problem.", name))
		case kinds[name] != major.Decision && (hint != "" || !partlySurveyed(nodes)):
			warnings = append(warnings, fmt.Sprintf("decided: %q matches no decision.%s", name, hint))
		}
	}
	return warnings
}

// refuseBootFinding uses the name under which boot_ready and reboot know the finding.
func refuseBootFinding(t module.Target, f major.Finding, r *module.Refusal) module.Refusals {
	problem := boot.Problem(r.Host, f)
	if why, excused := accept.PolicyOf(t).Excuses(problem); excused {
		t.Record(r.Host, accept.Excused(module.Reading{Gate: f.Name, Saw: f.Text}, problem, why))
		return nil
	}
	return module.Refusals{accept.Named(r, problem)}
}
