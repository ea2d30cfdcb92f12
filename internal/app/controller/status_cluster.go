package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/inventory"
)

// ClusterStatus is the state of one cluster, or the error of a site. Its texts are not redacted.
type ClusterStatus struct {
	Site   string
	Report health.Report
	// Left are the temporary changes that runs of any controller have in place.
	Left []event.Pending
	// Err is set if the site or the state folder cannot be read. Nodes that do not answer are in the Report.
	Err error
	// LastSuccess is by schedule. It has the zero time for a schedule that has never succeeded.
	LastSuccess map[string]time.Time
}

// readCluster produces the status of one cluster for `pxrun status`, in four steps.
func (m *Monitor) readCluster(ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, connect engine.Connect) ClusterStatus {
	// 1. Read the nodes, and judge their health. The lookout attaches further reads to the first command on each node,
	// so that they cost no round trip: the list of open runs, the board and the guests that have policies.
	var lookout records.Lookout
	if len(s.doc.Notifies)+len(s.doc.Schedules) > 0 {
		lookout.ExtraReads = append(lookout.ExtraReads, m.c.Board(s.doc, s.net, cluster.Name).Peek()) // Peek is the command that reads the board
	}
	parseGuestPolicyRead := addGuestPolicyRead(&lookout, s.doc.GuestPolicies(cluster.Name))
	snapshot, upkeep := m.readHealth(ctx, s, cluster, lookout.AttachTo(connect))
	upkeep.Findings = append(upkeep.Findings, parseGuestPolicyRead(cluster.Nodes)...)
	lastUpdate := snapshot.UpdateRecord() // the cluster's file about its last update, with the incidents
	snapshot.Resolved = m.findResolvedIncidents(ctx, s.doc.Site, lastUpdate, connect)
	wanted := pve.WantedCluster(cluster, s.doc.Site)
	report := health.Judge(snapshot, wanted)

	// 2. Add what pxrun itself has stored. Both calls append findings to status.Report. These are set aside, because step 3
	// may replace the health report.
	status := ClusterStatus{Site: s.Name, Report: report}
	m.readRecords(ctx, s, cluster, &lookout, &status)
	m.readSchedules(ctx, s, cluster.Name, peekedBoard(s, cluster, &lookout), &status)
	storedFindings := status.Report.Findings[len(report.Findings):]

	// 3. The temporary changes of runs (status.Left) may explain why a node is off, for example for manual work. If they
	// do, judge the health again with that knowledge.
	snapshot.Reserved = reservations(status.Left)
	snapshot.LastKnown = m.lastKnownStates(report.States, status.Left)
	if len(snapshot.Reserved)+len(snapshot.LastKnown) > 0 {
		report = health.Judge(snapshot, wanted)
	}
	report.Findings = slices.Concat(report.Findings, storedFindings)
	// If a node has an unfinished run, that run will install the updates or reboot. Do not advise doing so by hand.
	report.FitRemedies(upkeep.Findings)
	report.Upkeep = upkeep

	// 4. Remember the results, and prepare the report for display.
	s.states.Store(cluster.Name, snapshot.States())
	s.reports.Store(cluster.Name, report) // staleAcceptances reads it
	withAcceptedMarked := report.Under(m.policy(s, cluster.Name))
	status.Report = withAcceptedMarked.Folded() // groups consequences under their cause
	status.Report.StaleAcceptances = m.staleAcceptances(s, cluster.Name)
	s.boards.Store(cluster.Name, peekedBoard(s, cluster, &lookout))
	// Declared is the report's section for the findings of the last plans and drift checks.
	status.Report.Declared = m.latestFindings(s, cluster, peekedBoard(s, cluster, &lookout))
	return status
}

// readHealth reads the state of the nodes, and the upkeep that they need, such as pending updates. The lists of updates
// and backups are slow to read, so they are cached.
func (m *Monitor) readHealth(
	ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, connect engine.Connect,
) (health.Snapshot, *health.Maintenance) {
	ctx, cancel := m.withTimeout(ctx)
	defer cancel()
	cache, save := aptCache[health.UpdateCache](m.c, s.Request, "updates", cluster.Name)
	kept, _ := s.backups.LoadOrStore(cluster.Name, &health.BackupLists{})
	backups, _ := kept.(*health.BackupLists)
	snapshot, upkeep := health.ReadWithMaintenance(ctx, cluster.Nodes, connect, cache, backups)
	save(cache)
	snapshot.Dead = func(run, controller string) bool { return m.c.Gone(engine.Owner{Run: run, Controller: controller}) }
	return snapshot, upkeep
}

func (m *Monitor) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if m.Timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, m.Timeout, fmt.Errorf("no response within %s", humanize.Span(m.Timeout)))
}

// Code returns the exit code. Accepted problems and upkeep, such as pending updates, do not affect it.
func (s ClusterStatus) Code() int {
	findings := lists.Filter(s.Report.Findings, func(f pve.Finding) bool { return f.Accepted == "" })
	reachable := slices.ContainsFunc(s.Report.Nodes, func(n pve.NodeReport) bool { return n.Error == "" })
	critical := slices.ContainsFunc(findings, func(f pve.Finding) bool { return f.Severity == pve.Critical })
	// The check "service" finds a drained node, and "maintenance" one in HA's maintenance mode.
	nodeOutOfService := slices.ContainsFunc(findings, func(f pve.Finding) bool { return f.Check == "service" || f.Check == "maintenance" })
	switch {
	case s.Err != nil:
		return engine.ExitFailed // ExitInvalid would say that nothing was contacted
	case !reachable:
		return engine.ExitUnreachable
	case critical:
		return engine.ExitFailed
	case len(s.Left) > 0 || nodeOutOfService:
		return engine.ExitLeft
	}
	return engine.ExitDone
}

// StatusCode is the most serious exit status of several clusters.
func StatusCode(all []ClusterStatus) int {
	order := []int{engine.ExitFailed, engine.ExitUnreachable, engine.ExitLeft, engine.ExitDone}
	worst := engine.ExitDone
	for _, s := range all {
		if code := s.Code(); slices.Index(order, code) < slices.Index(order, worst) {
			worst = code
		}
	}
	return worst
}
