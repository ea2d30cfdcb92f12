package report

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

var readinessRoles = map[string]role{readiness.Ready: good, readiness.Blocked: caution, readiness.Unknown: dim}

// Readiness follows Status. It shows whether the cluster survives single failures, and whether an update with a reboot could run now.
func Readiness(w io.Writer, r health.Report, l Look) error {
	if l.isScreen() {
		return writeLines(w, l.readinessScreen(r))
	}
	var lines []string
	if summary := l.failureSummary(r); len(summary) > 0 {
		lines = append([]string{""}, summary...)
	}
	for _, a := range readinessBelowFindings(r) {
		lines = append(lines, "")
		lines = append(lines, l.beside(l.label("Readiness"), readinessRoles[a.State], a.Summary())...)
		lines = append(lines, l.findings(withoutReportedNodes(obstacleFindings(a), r))[1:]...)
		for line := range strings.Lines(l.Advice(a.SiteRemedy())) {
			lines = append(lines, Clean(strings.TrimSuffix(line, "\n")))
		}
	}
	return writeLines(w, lines)
}

// withoutReportedNodes removes the obstacles about unread nodes that the health report has shown.
func withoutReportedNodes(obstacles []pve.Finding, r health.Report) []pve.Finding {
	return slices.DeleteFunc(obstacles, func(o pve.Finding) bool {
		return slices.ContainsFunc(r.Findings, func(f pve.Finding) bool {
			return f.Name == o.Name && (f.Check == "reachable" || f.Check == "inventory")
		})
	})
}

// readinessBelowFindings does not repeat the fix of an incident that the health report has shown.
func readinessBelowFindings(r health.Report) []readiness.Readiness {
	const above = "see this problem above"
	return lists.Map(r.Readiness, func(a readiness.Readiness) readiness.Readiness {
		var pairs []string
		a.Problems = lists.Map(a.Problems, func(p *module.Refusal) *module.Refusal {
			shown := func(f pve.Finding) bool { return f.Name == p.Problem && f.Remedy != "" }
			if p.Code == reasons.Incident && slices.ContainsFunc(allFindings(r), shown) {
				pairs = append(pairs, p.Fix, above)
				p = new(*p)
				p.Fix = above
			}
			return p
		})
		a.Remedy = a.Remedy.Map(strings.NewReplacer(pairs...).Replace)
		return a
	})
}

// obstacleFindings lays out the first problems like findings. The remedy covers all of them.
func obstacleFindings(a readiness.Readiness) []pve.Finding {
	const most = 10
	all := lists.Map(a.Problems, func(p *module.Refusal) pve.Finding {
		f := pve.Finding{Severity: pve.Warning, Node: p.Host, Saw: cmp.Or(p.Saw, p.Gate), Name: p.Problem}
		if !a.Remedy.HasFixOf(p) {
			f.Remedy = p.Fix
		}
		return f
	})
	for _, w := range a.Warnings {
		all = append(all, pve.Finding{Severity: pve.Warning, Saw: w.Saw, Remedy: w.Fix, Name: w.Problem})
	}
	if len(all) <= most {
		return all
	}
	return append(all[:most], pve.Finding{Severity: pve.Info, Saw: Count(len(all)-most, "more problem") + "; pxrun status --json lists all"})
}

// ReadinessPage is one answer on the page of a cluster or a schedule.
type ReadinessPage struct {
	Verdict  pageField
	Problems []pve.Finding
	Remedy   string
}

// NewReadinessPage lays out an answer for PageTemplates.
func NewReadinessPage(a readiness.Readiness) ReadinessPage {
	return ReadinessPage{Verdict: pageMarked(a.Summary(), readinessRoles[a.State].class()), Problems: obstacleFindings(a), Remedy: a.SiteRemedy()}
}

func (m *metrics) readiness(answers []readiness.Readiness) {
	for _, a := range answers {
		if a.State != readiness.Unknown {
			m.set("upgrade_ready", "Whether an upgrade with a reboot could run now.", truth(a.State == readiness.Ready), "schedule", a.Schedule)
		}
	}
}
