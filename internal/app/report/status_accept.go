package report

import (
	"io"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

func isAccepted(f pve.Finding) bool { return f.Accepted != "" }

func unaccepted(findings []pve.Finding) []pve.Finding {
	return slices.DeleteFunc(slices.Clone(findings), isAccepted)
}

func allFindings(r health.Report) []pve.Finding {
	if r.Maintenance == nil {
		return r.Findings
	}
	return slices.Concat(r.Findings, r.Maintenance.Findings)
}

func acceptedFindings(r health.Report) []pve.Finding {
	return mergedFindings(lists.Filter(allFindings(r), isAccepted))
}

// staleFindings lays out stale acceptances like findings.
func staleFindings(stale []health.StaleAcceptance) []pve.Finding {
	return lists.Map(stale, func(s health.StaleAcceptance) pve.Finding {
		return pve.Finding{Severity: pve.Warning, Saw: s.String(), Remedy: s.Remedy()}
	})
}

const staleHeading = "Acceptances to review:"

// findingsUnder is empty without findings.
func (l Look) findingsUnder(heading string, findings []pve.Finding) []string {
	if len(findings) == 0 {
		return nil
	}
	return append([]string{"", l.paint(strong, heading)}, l.findings(findings)[1:]...)
}

// StaleAcceptances lists those of several clusters, each once.
func StaleAcceptances(w io.Writer, clusters []Cluster, l Look) error {
	var stale []health.StaleAcceptance
	for _, c := range clusters {
		stale = lists.AppendNew(stale, c.Report.StaleAcceptances...)
	}
	if len(stale) == 0 {
		return nil
	}
	return writeLines(w, l.findingsUnder(staleHeading, staleFindings(stale)))
}

// problems adds each name once, since Prometheus rejects a repeated sample.
func (m *metrics) problems(r health.Report) {
	seen := map[string]bool{"": true}
	for _, f := range allFindings(r) {
		if !seen[f.Name] {
			m.set("problem", "A health or maintenance problem, by name.", 1,
				"problem", f.Name, "severity", string(f.Severity), "accepted", strconv.FormatBool(isAccepted(f)))
		}
		seen[f.Name] = true
	}
	clear(seen)
	for _, s := range r.StaleAcceptances {
		if !seen[s.Name] {
			m.set("stale_acceptance", "An accept block that has expired, or whose problem no longer exists.", 1,
				"problem", s.Name, "expired", strconv.FormatBool(s.Expired))
		}
		seen[s.Name] = true
	}
}
