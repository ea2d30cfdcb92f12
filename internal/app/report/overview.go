package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// Cluster is the status of one of several clusters, or the error of a site.
type Cluster struct {
	Site   string
	Report health.Report
	Left   []event.Pending
	Err    error
	// LastSuccess is by schedule.
	LastSuccess map[string]time.Time
}

// Name is "site/cluster", or the one of them that there is.
func (c Cluster) Name() string {
	if c.Site == "" || c.Report.Cluster == "" || c.Site == c.Report.Cluster {
		return Clean(cmp.Or(c.Site, c.Report.Cluster))
	}
	return Clean(c.Site + "/" + c.Report.Cluster)
}

// ClusterLine sums a cluster up in one line, with the name padded to a width. It is never cut: its end may be what matters.
func (l Look) ClusterLine(c Cluster, width int) string {
	text, level := c.summary()
	mark := map[role]string{good: l.pick("✓", "+"), caution: "!", bad: l.pick("✗", "x")}[level]
	return l.paint(level, mark) + " " + l.paint(strong, fmt.Sprintf("%-*s", width, c.Name())) + "  " + Clean(spaced(text)) + l.labRemark()
}

// Summary is the text of ClusterLine and its severity; "" if all is well.
func (c Cluster) Summary() (string, pve.Severity) {
	text, level := c.summary()
	return text, map[role]pve.Severity{caution: pve.Warning, bad: pve.Critical}[level]
}

func (c Cluster) summary() (string, role) {
	r := c.Report
	if c.Err != nil {
		return "cannot be read: " + c.Err.Error(), bad
	}
	if len(r.Nodes) > 0 && !slices.ContainsFunc(r.Nodes, func(n pve.NodeReport) bool { return n.Error == "" }) {
		return "no node is reachable: " + r.Nodes[0].Error, bad
	}
	state, level := fmt.Sprintf("%d/%d online", online(r), len(r.Nodes)), good
	switch {
	case r.Unknown():
		state, level = "no member is reachable", bad
	case r.Standalone:
		state = "a single node"
	case !r.Formed:
		state, level = "does not exist yet", caution
	case !r.Quorate:
		state, level = "NOT quorate, "+state, bad
	}
	parts := []string{state}
	for _, severity := range []pve.Severity{pve.Critical, pve.Warning} {
		if names := namesOf(r.Findings, severity); len(names) > 0 {
			parts = append(parts, string(severity)+": "+humanize.Few(names, 5))
			if severity == pve.Critical {
				level = bad
			}
		}
	}
	if d := r.Declared; d != nil && len(d.Findings) > 0 {
		parts = append(parts, fmt.Sprint("not in effect: ", len(d.Findings)))
	}
	if len(c.Left) > 0 {
		parts = append(parts, Count(len(c.Left), "temporary change"))
	}
	if n := len(r.StaleAcceptances); n > 0 {
		parts = append(parts, Count(n, "acceptance")+" to review")
	}
	workIsDue := r.Maintenance != nil && len(namesOf(r.Maintenance.Findings, pve.Warning)) > 0
	if level == good && (len(parts) > 1 || workIsDue) {
		level = caution
	}
	for _, f := range acceptedFindings(r) {
		parts = append(parts, f.Name+" "+f.Accepted)
	}
	if r.Maintenance != nil {
		parts = append(parts, maintenanceSummary(r.Maintenance.Totals())...)
	}
	if a, found := lists.Find(r.Readiness, func(a readiness.Readiness) bool { return a.State == readiness.Blocked }); found {
		parts = append(parts, "not ready to reboot: "+humanize.Few(a.Names(), 2))
	}
	return strings.Join(parts, "; "), level
}

func namesOf(findings []pve.Finding, severity pve.Severity) (names []string) {
	for _, f := range unaccepted(findings) {
		if f.Severity == severity {
			names = lists.AppendNew(names, f.Problem().Name())
		}
	}
	return names
}

func maintenanceSummary(t health.Totals) []string {
	parts := []string{"updates: " + updateTotals(t)}
	var unknown []string
	add := func(n health.Tally, what, state string) {
		if n.N > 0 {
			parts = append(parts, what+" "+state+": "+lowerBound(n))
		} else if n.Partial {
			unknown = append(unknown, what)
		}
	}
	add(t.Reboots, "reboots", "due")
	add(t.Backups, "backups", "missing")
	add(t.Unrecoverable, "restorable backups", "missing")
	add(t.Certificates, "certificates", "to renew")
	add(t.Subscriptions, "subscriptions", "to renew")
	if len(unknown) > 0 {
		parts = append(parts, "unknown: "+strings.Join(unknown, ", "))
	}
	return parts
}
