package report

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
)

// shortRights is how many undeclared rights a plan lists.
const shortRights = 12

// undeclaredAccess lists the first rights below a heading, and says how to end them.
func (l Look) undeclaredAccess(all []rights.Right, most int) []string {
	if len(all) == 0 {
		return nil
	}
	lines := []string{l.paint(strong, "Access that no task declares, and that stays") + ":"}
	var tasks []string
	for i, r := range all {
		if r.Cluster != all[0].Cluster || r.Cluster != all[len(all)-1].Cluster {
			r.Text += strings.TrimSuffix(" (cluster "+r.Cluster+")", " (cluster )")
		}
		if i < most {
			lines = append(lines, l.beside(l.paint(caution, "!")+" ", plain, r.Line())...)
		}
		if r.Revocable() {
			tasks = lists.AppendNew(tasks, fmt.Sprintf("task %q %q {}", r.RevokedBy, r.RevokedBy))
		}
	}
	if len(all) > most {
		lines = append(lines, l.paint(dim, fmt.Sprintf("  and %d more; to see all: pxrun drift", len(all)-most)))
	}
	if len(tasks) > 0 {
		lines = append(lines, l.beside("  ", dim, "Declare what is wanted. To revoke the rest, end the runbook with:")...)
	}
	for _, task := range tasks {
		lines = append(lines, "    "+task)
	}
	return lines
}

func (v *planView) undeclaredAccess() {
	if lines := v.Look.undeclaredAccess(v.plan.Undeclared, shortRights); lines != nil {
		v.paragraph()
		v.lines(lines)
	}
}

// undeclaredRights counts them for a verdict.
func undeclaredRights(all []rights.Right) string { return Count(len(all), "undeclared right") }

// unchanged is what follows "No changes." in a plan.
func (v *planView) unchanged() string {
	if len(v.plan.Undeclared) > 0 && len(v.plan.Findings) == 0 {
		return "What is declared matches, but there is more: " + undeclaredRights(v.plan.Undeclared) + "."
	}
	return unchanged(v.plan.Findings, v.plan.Partial)
}
