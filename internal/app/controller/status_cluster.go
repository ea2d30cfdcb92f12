package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller/records"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/upgrade"
	"github.com/pxrun/pxrun/runbooks"
)

// `pxrun status` combines two sources for each cluster. The nodes show its health: for example, pve2 does not answer. pxrun's own
// records show unfinished work: for example, a run has reserved pve2 for manual work, which explains why it is off.
// This file reads both sources, merges them into one report, and derives the exit code.
//
// An accept block of the site lets runs continue despite a known problem. `pxrun status` applies these acceptances too,
// and points out the stale ones: those that have expired, or whose problem is gone.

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

func (m *Monitor) readCluster(ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, connect engine.Connect) ClusterStatus {
	// The lookout adds the reads of pxrun's records to the first command on each node, and keeps the answers. That saves round trips.
	var lookout records.Lookout
	guestRecord := addGuestRecordRead(&lookout)
	snapshot, maintenance := m.readNodesWithLookout(ctx, s, cluster, connect, &lookout)
	wanted := pve.WantedCluster(cluster, s.doc.Site)
	report := health.Judge(snapshot, wanted)

	status := ClusterStatus{Site: s.Name, Report: report}
	m.addUnfinishedWork(ctx, s, cluster, &lookout, &status)
	m.addSchedules(ctx, s, cluster.Name, peekedBoard(s, cluster, &lookout), &status)
	findingsOfRecords := status.Report.Findings[len(report.Findings):]

	// The temporary changes of runs may explain why a node is off. If they do, judge the health again with that knowledge.
	snapshot.Reserved = reservations(status.Left)
	snapshot.LastKnown = m.lastKnownStates(report.States, status.Left)
	if len(snapshot.Reserved)+len(snapshot.LastKnown) > 0 {
		report = health.Judge(snapshot, wanted)
	}
	guestsDown := m.findGuestsDown(ctx, guestRecord, report, cluster.Nodes, connect, m.acceptedProblems(s, cluster.Name))
	report.Findings = slices.Concat(guestsDown, m.findIgnoredGuests(ctx, s, snapshot, connect), report.Findings, findingsOfRecords)
	report.Unfinished = status.Report.Unfinished
	m.keepResumeLimits(report)
	// If a node has an unfinished run, that run will install the updates or reboot. Do not advise doing so by hand.
	report.FitRemedies(maintenance.Findings)
	report.Maintenance = maintenance
	request := s.Request
	request.Cluster = cluster.Name
	upgrades := lists.Map(upgradeRequests(s.doc, request), func(r Request) Request { return m.c.loadRestrictions(ctx, r, cluster.Nodes) })
	restrictRemedies(report.Findings, upgrades)
	restrictRemedies(maintenance.Findings, upgrades)

	// Remember the results for staleAcceptances, the readiness check and the forecast.
	board := peekedBoard(s, cluster, &lookout)
	s.states.Store(cluster.Name, snapshot.States())
	s.rawReports.Store(cluster.Name, report)
	s.boards.Store(cluster.Name, board)

	// For display, mark the accepted problems, and group consequences under their cause.
	status.Report = report.WithPolicy(m.acceptedProblems(s, cluster.Name)).Folded()
	status.Report.StaleAcceptances = m.staleAcceptances(s, cluster.Name)
	status.Report.Declared = m.latestFindings(s, cluster, board)
	return status
}

// keepResumeLimits adds the --limit of a failed resume to the resumes that the report suggests.
func (m *Monitor) keepResumeLimits(r health.Report) {
	store, err := m.c.Store()
	if err != nil {
		return // addTemporaryChanges reports it
	}
	flagsOf := func(id string) string {
		run, _ := store.Info(id) // an unknown run has no limit
		if run.Ended != nil && run.Ended.Status == event.Refused {
			return "" // The limit may be the cause, if it excludes a drained node.
		}
		return run.AdvisedPlace().Flags(true)
	}
	var firstRun string // A finding about the whole cluster suggests the run of the first unfinished node.
	for i, n := range r.States {
		r.States[i].ResumeFlags = flagsOf(n.Run)
		firstRun = cmp.Or(firstRun, n.Run)
	}
	for i, f := range r.Findings {
		run := cmp.Or(f.Run, r.States.Of(f.Node).Run, firstRun)
		r.Findings[i].Remedy = suggest.Complete(f.Remedy, flagsOf(run))
	}
}

// loadRestrictions turns the request for a site's upgrade runbook into one for the built-in upgrade with the same nodes and holds.
// It returns r unchanged if only a run knows them.
func (c *Controller) loadRestrictions(ctx context.Context, r Request, nodes []string) Request {
	if r.Runbook == defaultUpgradeRunbook {
		return r
	}
	s, err := c.loadUpgrade(ctx, r)
	if err != nil {
		return r
	}
	limit := lists.Filter(s.book.UpgradedNodes(), func(node string) bool { return r.Limit == nil || slices.Contains(r.Limit, node) })
	if len(limit) == 0 {
		return r
	}
	var held []string
	for _, task := range s.siteTasks()(limit, "upgrade") {
		if !task.Running {
			continue
		}
		if task.Open("hold") {
			return r
		}
		held = lists.AppendNew(held, task.Values["hold"]...)
	}
	r.Runbook, r.Arguments = defaultUpgradeRunbook, nil
	if len(limit) < len(nodes) {
		r.Limit = limit
	}
	if len(held) > 0 {
		r.Arguments = []string{"hold=" + strings.Join(held, ",")}
	}
	return r
}

// restrictRemedies gives the commands in each finding the limit and the holds of the scheduled upgrade that covers its node.
// The commands for a node that no upgrade covers get only that node. If the restrictions are unknown, the schedule is advised.
func restrictRemedies(findings []pve.Finding, upgrades []Request) {
	for i, f := range findings {
		covers := func(r Request) bool { return f.Node == "" || r.Limit == nil || slices.Contains(r.Limit, f.Node) }
		upgrade, found := lists.Find(upgrades, covers)
		if !found {
			upgrade = upgrades[0] // for its holds
		}
		unknown := upgrade.Runbook != defaultUpgradeRunbook
		if unknown {
			const builtIn = "pxrun apply " + defaultUpgradeRunbook
			own := "pxrun schedule run " + upgrade.ArgumentsSchedule
			f.Remedy = strings.NewReplacer(builtIn+" --arg ", own+", after you give its upgrade the argument ", builtIn, own).Replace(f.Remedy)
		}
		if f.Node != "" && (unknown || !found) {
			upgrade.Limit = []string{f.Node}
		}
		holds := lists.Filter(upgrade.Arguments, func(argument string) bool { return strings.HasPrefix(argument, "hold=") })
		findings[i].Remedy = suggest.Restrict(f.Remedy, upgrade.Limit, holds)
	}
}

// readNodesWithLookout is readHealth with three further reads: the schedule board (see peekedBoard), the problems of guest
// policies, and the last update's incidents that are now resolved.
func (m *Monitor) readNodesWithLookout(
	ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, connect engine.Connect, lookout *records.Lookout,
) (health.Snapshot, *health.Maintenance) {
	if usesBoard := len(s.doc.Notifies)+len(s.doc.Schedules) > 0; usesBoard {
		readBoard := m.c.Board(s.doc, s.net, cluster.Name).Peek()
		lookout.ExtraReads = append(lookout.ExtraReads, readBoard)
	}
	parseGuestPolicyRead := addGuestPolicyRead(lookout, s.doc.GuestPolicies(cluster.Name))

	snapshot, maintenance := m.readHealth(ctx, s, cluster, lookout.AttachTo(connect))

	maintenance.Findings = append(maintenance.Findings, parseGuestPolicyRead(cluster.Nodes)...)
	snapshot.Resolved = m.findResolvedIncidents(ctx, s.doc.Site, snapshot.UpdateFileContent(), connect)
	return snapshot, maintenance
}

// readHealth reads the state of the nodes, and the maintenance that they need, such as pending updates. The lists of updates
// and backups are slow to read, so they are cached.
func (m *Monitor) readHealth(
	ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, connect engine.Connect,
) (health.Snapshot, *health.Maintenance) {
	ctx, cancel := m.withTimeout(ctx)
	defer cancel()
	cache, save := aptCache[health.UpdateCache](m.c, s.Request, "updates", cluster.Name)
	kept, _ := s.backups.LoadOrStore(cluster.Name, &health.BackupLists{})
	backups, _ := kept.(*health.BackupLists)
	snapshot, maintenance := health.ReadWithMaintenance(ctx, cluster.Nodes, connect, cache, backups)
	save(cache)
	snapshot.Dead = func(run, controller string) bool { return m.c.Gone(engine.Owner{Run: run, Controller: controller}) }
	return snapshot, maintenance
}

func (m *Monitor) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if m.Timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, m.Timeout, fmt.Errorf("no response within %s", humanize.Span(m.Timeout)))
}

// Code returns the exit code of the first case that applies. Accepted problems and pending updates do not affect it.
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

// ReadStatusVia reads a cluster's status over existing connections, for the periodic review and the health check between
// waves. `pxrun status` merges related findings for display. Here they stay separate, so that the caller can decide for
// each one whether its problem is accepted.
func (c *Controller) ReadStatusVia(ctx context.Context, net Network, doc *runbooks.Document, r Request) ClusterStatus {
	cluster, err := ChooseCluster(doc, r.Cluster)
	if err != nil {
		return ClusterStatus{Err: err}
	}
	site := &monitoredSite{Site: Site{Request: r}, doc: doc, net: net}
	m := c.Monitor()
	status := m.readCluster(ctx, site, cluster, net.Conn)
	// readCluster returns the merged report, and stores the original in site.rawReports.
	stored, _ := site.rawReports.Load(cluster.Name)
	unmerged, _ := stored.(health.Report)
	status.Report = unmerged.WithPolicy(m.acceptedProblems(site, cluster.Name)) // marks the problems that the site accepts
	return status
}

// acceptedProblems returns the problems of a cluster that the site's accept blocks and the flag --accept currently excuse.
func (m *Monitor) acceptedProblems(s *monitoredSite, cluster string) checks.Policy {
	return m.c.AcceptedProblems(s.doc, Request{Cluster: cluster, Accept: s.Request.Accept})
}

// staleAcceptances returns the stale acceptances that apply to a cluster. An acceptance that names no cluster applies to
// all, so the reports of all clusters are needed to tell that its problem is gone.
func (m *Monitor) staleAcceptances(s *monitoredSite, cluster string) []health.StaleAcceptance {
	applicable := lists.Filter(s.doc.Acceptances, func(a checks.Acceptance) bool { return a.Cluster == "" || a.Cluster == cluster })
	return health.StaleAcceptances(applicable, clusterNames(s.doc.Site), s.latestHealthReports(), m.c.Now())
}

// latestHealthReports returns one report for each cluster that has been read so far.
func (s *monitoredSite) latestHealthReports() (reports []health.Report) {
	for _, value := range s.rawReports.Range {
		report, _ := value.(health.Report)
		reports = append(reports, report)
	}
	return reports
}

// findResolvedIncidents names the incidents (failures after an upgrade) that are still recorded as open, but have
// passed since. The next upgrade will close them, so status need not report them as obstacles. record is the JSON in
// which the cluster stores its last update. Nodes are contacted only for incidents that a later success can close.
func (m *Monitor) findResolvedIncidents(ctx context.Context, site *inventory.Site, record []byte, connect engine.Connect) (names []string) {
	var update struct {
		Open []incident.Incident `json:"open"`
	}
	if json.Unmarshal(record, &update) != nil || len(update.Open) == 0 { // the upgrade reports a damaged record
		return nil
	}
	ctx, cancel := m.withTimeout(ctx)
	defer cancel()
	open := update.Open
	for _, cluster := range site.Clusters { // the record may have copies of other clusters' incidents
		resolved := incident.Resolved(ctx, cluster.Nodes, connect, pve.WantedCluster(cluster, site), open)
		open = incident.Without(open, resolved)
	}
	for _, i := range update.Open {
		if !slices.ContainsFunc(open, func(o incident.Incident) bool { return o.Name == i.Name }) {
			names = append(names, i.Name)
		}
	}
	return names
}

// dropEndedLocks removes outdated guest locks from a status report. A task such as a backup locks its guest, and may
// have ended during the slow readiness check that follows the report. The first node with quorum is asked again.
func dropEndedLocks(ctx context.Context, connect engine.Connect, report *health.Report, nodes []string) {
	for _, node := range nodes {
		if report.Guests.Locked == 0 {
			return
		}
		conn, err := connect(ctx, node)
		if err != nil {
			continue
		}
		site, err := guest.Read(transport.Afresh(ctx), node, conn)
		if err == nil && site.Quorate && site.Missing("configs") == "" {
			*report = withoutEndedLocks(*report, site.Guest)
			return
		}
	}
}

func withoutEndedLocks(r health.Report, current func(id int) (guest.Guest, bool)) health.Report {
	r.GuestList = slices.Clone(r.GuestList)
	for i, g := range r.GuestList {
		now, found := current(g.ID)
		lockEnded := g.Lock != "" && found && now.Lock == ""
		if !lockEnded {
			continue
		}
		r.GuestList[i].Lock = ""
		r.Guests.Locked--
		r.Findings = lists.Filter(r.Findings, func(f pve.Finding) bool {
			return f.Fault.Check != "locked" || f.Fault.Subject != fmt.Sprint(g.Type, g.ID)
		})
	}
	return r
}

// reservations names, by host, the run that has reserved it for manual work.
func reservations(left []event.Pending) map[string]string {
	runs := map[string]string{}
	for _, p := range left {
		if p.ID == upgrade.HoldID(p.Undo.Host) {
			runs[p.Undo.Host] = p.Run
		}
	}
	return runs
}
