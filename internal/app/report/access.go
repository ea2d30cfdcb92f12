package report

import (
	"fmt"
	"slices"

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
	lines := []string{l.paint(strong, "Access that no task declares (not revoked)") + ":"}
	several := slices.ContainsFunc(all, func(r rights.Right) bool { return r.Cluster != all[0].Cluster })
	var tasks []string
	for i, r := range all {
		if several && len(r.Hosts) == 0 {
			r.Text = "cluster " + r.Cluster + ": " + r.Text
		}
		if i < most {
			lines = append(lines, l.warningLines(r.Line())...)
		}
		if r.Revocable() {
			tasks = lists.AppendNew(tasks, fmt.Sprintf("task %q %q {}", r.RevokedBy, r.RevokedBy))
		}
	}
	if len(all) > most {
		lines = append(lines, l.paint(dim, fmt.Sprintf("  and %d more; to see all: pxrun drift", len(all)-most)))
	}
	if len(tasks) > 0 {
		lines = append(lines, l.beside("  ", dim, "Declare the access that you need. To revoke all other access, end the runbook with:")...)
	}
	for _, task := range tasks {
		lines = append(lines, "    "+task)
	}
	return lines
}

// undeclaredAfter is the list at the end of a plan or a run.
func (l Look) undeclaredAfter(all []rights.Right) []string {
	if len(all) == 0 {
		return nil
	}
	return append([]string{""}, l.undeclaredAccess(all, shortRights)...)
}

// undeclaredRights counts them for a verdict.
func undeclaredRights(all []rights.Right) string {
	if slices.ContainsFunc(all, func(r rights.Right) bool { return r.Object == rights.Unread }) {
		return "access that could not be read"
	}
	return Count(len(all), "undeclared right")
}

// matchesBut is the verdict where undeclared things are all that was found.
func matchesBut(more string) string {
	return "All declared settings match. Also found: " + more + "."
}
