package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/oldcode"
)

// notInEffect is the list of findings below a heading, as every command shows it.
func (l Look) notInEffect(all []finding.Finding, remark string) []string {
	if len(all) == 0 {
		return nil
	}
	title := "Declared but not in effect"
	if !slices.ContainsFunc(all, func(f finding.Finding) bool { return f.State != finding.Outdated }) {
		title = "Installed but not in effect"
	}
	lines := []string{"", l.paint(strong, title) + l.paint(dim, remark) + ":"}
	var alike folded[finding.Finding]
	for _, f := range all {
		host := f.Host
		if l.isScreen() || f.State == finding.Outdated {
			f.Host = ""
		}
		alike.add(f, host)
	}
	for i, f := range alike.keys {
		f.Host = strings.Join(alike.on[f], ", ")
		if l.isScreen() && i+1 < len(alike.keys) && alike.keys[i+1].Fix == f.Fix {
			f.Fix = ""
		}
		mark := l.paint(caution, "!")
		if f.Severity == finding.Critical {
			mark = l.statusSymbol(event.Failed)
		}
		lines = append(lines, l.beside(mark+" ", plain, l.Advice(f.Line()))...)
	}
	return lines
}

func (v *planView) notInEffect() {
	v.writeParagraph(v.undeclaredAfter(v.plan.Undeclared))
	v.writeParagraph(v.Look.notInEffect(v.plan.Findings, ""))
}

// unchanged is what follows "No changes."
func unchanged(all []finding.Finding, undeclared []rights.Right, part *event.Partial) string {
	if len(all) == 0 && len(undeclared) > 0 {
		return matchesBut(undeclaredRights(undeclared))
	}
	if len(all) == 0 && part != nil {
		return "The selected tasks match the configuration."
	}
	if len(all) == 0 {
		return "Everything matches the configuration."
	}
	return Count(len(all), "finding") + " that apply does not fix."
}

// declared is the list as status has it: from the last comparison, with its age.
func (l Look) declared(r health.Report) []string {
	d := cmp.Or(r.Declared, &health.Declared{})
	unsaid := lists.Filter(d.Findings, func(f finding.Finding) bool {
		return !l.isScreen() || !showsReboot(r, f.Host) || !strings.HasSuffix(f.Statement(), oldcode.KernelCommand)
	})
	if len(unsaid) == 0 {
		return nil
	}
	lines := l.notInEffect(unsaid, ", as of "+Duration(d.Age)+" ago")
	return append(lines, l.paint(dim, l.Advice("To check again: pxrun drift")))
}
