package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// This file implements `pxrun status`. A Monitor loads sites and reads their clusters in parallel. For each cluster,
// readCluster judges the health of the nodes, and adds what pxrun itself has stored: temporary changes, open questions
// and the results of schedules.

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

// Code returns the exit code. Maintenance findings (Report.Upkeep) and accepted problems do not affect it.
func (s ClusterStatus) Code() int {
	r := s.Report
	r.Findings = lists.Filter(r.Findings, func(f pve.Finding) bool { return f.Accepted == "" })
	switch {
	case s.Err != nil:
		return engine.ExitFailed // ExitInvalid would say that nothing was contacted
	case !slices.ContainsFunc(r.Nodes, func(n pve.NodeReport) bool { return n.Error == "" }):
		return engine.ExitUnreachable
	case slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Severity == pve.Critical }):
		return engine.ExitFailed
	case len(s.Left) > 0 || slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Check == "service" || f.Check == "maintenance" }):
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

// Monitor reads the clusters of sites, repeatedly over the same connections. It serves one caller at a time.
type Monitor struct {
	// Timeout limits the wait for the nodes of a cluster; 0 leaves that to the limits of SSH and of the commands.
	Timeout time.Duration
	// Clusters are those to read, of each site.
	Clusters ClusterChoice
	// Pending, if set, replaces Store.Pending, which reads every run. The caller must then keep the store up to date.
	Pending func() ([]event.Pending, error)
	// Readiness adds to each report whether an update with a reboot could run. BeforeReadiness, unless nil, gets the
	// status before the wait for a new answer.
	Readiness       bool
	BeforeReadiness func(ClusterStatus)
	// Failures predicts the single failures even if no readiness check has read what that needs.
	Failures bool

	c     *Controller
	sites []*monitoredSite
}

type monitoredSite struct {
	Site
	doc       *runbooks.Document // nil until it is open
	clusters  []*inventory.Cluster
	net       Network
	backups   sync.Map // of *health.BackupLists, by cluster
	reports   sync.Map // the latest health.Report, by cluster
	states    sync.Map // the latest []pve.NodeState, by cluster
	readiness sync.Map // of *cachedReadiness, by cluster
	// boards has the *schedule.Board of the last reading of each cluster; nil if that was not read.
	boards sync.Map
}

// Monitor creates a monitor without reading anything. A request's Cluster limits it to that cluster. The caller closes
// the monitor.
func (c *Controller) Monitor(sites ...Site) *Monitor {
	m := &Monitor{c: c}
	for _, site := range sites {
		m.sites = append(m.sites, &monitoredSite{Site: site})
	}
	return m
}

// Open loads the sites, shows their problems, and counts their clusters. Without it, Read loads them and returns problems as values.
func (m *Monitor) Open(ctx context.Context) (clusters int, err error) {
	for _, s := range m.sites {
		if err := m.open(ctx, s, m.c.showProblems); err != nil {
			return 0, err
		}
		clusters += len(s.clusters)
	}
	return clusters, nil
}

func (m *Monitor) open(ctx context.Context, s *monitoredSite, check func(diag.List) error) error {
	if s.doc != nil {
		return nil
	}
	r, name := s.Request, s.Request.Cluster
	r.Cluster, r.SecretsOf = "", []string{} // only the inventory's secrets are needed
	doc, problems, err := m.c.Read(ctx, r, true)
	if err != nil {
		return err
	}
	if err := check(problems); err != nil {
		return err
	}
	s.clusters = slices.DeleteFunc(slices.Clone(doc.Site.Clusters), func(c *inventory.Cluster) bool {
		return (name != "" && c.Name != name) || !m.Clusters.Has(c.Name)
	})
	onlySite := s.Name == "" // in a folder of sites, a requested cluster may belong to another site
	wantsAllClusters := name == "" && len(m.Clusters) == 0
	if onlySite && len(doc.Site.Clusters) > 0 {
		if err := m.Clusters.Check(clusterNames(doc.Site), "the site"); err != nil {
			return err
		}
	}
	if len(s.clusters) > 0 {
		s.net, err = m.c.Connect(ctx, doc, r, m.c.View.Warn)
	} else if wantsAllClusters || onlySite {
		_, err = ChooseCluster(doc, name) // only for its error about the missing cluster
	}
	if err == nil {
		s.doc = doc
	}
	return err
}

// firstError returns the first error of a site, for output that has only one line per site.
func firstError(problems diag.List) error {
	if errs := problems.Errs(); len(errs) > 0 {
		return Invalid("%s", strings.TrimPrefix(errs[0].Error(), "<nil>: "))
	}
	return nil
}

// Read reads all clusters at once, and returns them in the order of the sites. A site that cannot be loaded is one entry with Err, and is
// tried again by the next Read. ready, unless nil, gets each entry as soon as it is there, from several goroutines.
func (m *Monitor) Read(ctx context.Context, ready func(ClusterStatus)) []ClusterStatus {
	bySite := make([][]ClusterStatus, len(m.sites))
	done := func(status ClusterStatus) ClusterStatus {
		if ready != nil && ctx.Err() == nil {
			ready(status)
		}
		return status
	}
	var wg sync.WaitGroup
	for i, s := range m.sites {
		wg.Go(func() {
			if err := m.open(ctx, s, firstError); err != nil {
				bySite[i] = []ClusterStatus{done(ClusterStatus{Site: s.Name, Err: err})}
				return
			}
			bySite[i] = make([]ClusterStatus, len(s.clusters))
			planner := *m.c
			planner.sharedLoader = runbooks.Shared(ctx)
			for j, cluster := range s.clusters {
				wg.Go(func() { bySite[i][j] = done(m.readWithReadiness(ctx, &planner, s, cluster)) })
			}
		})
	}
	wg.Wait()
	for i, s := range m.sites { // an acceptance may cover several clusters, so judge it again with all new reports
		for j := range bySite[i] {
			r := &bySite[i][j].Report
			if s.doc != nil {
				r.StaleAcceptances = m.staleAcceptances(s, r.Cluster)
			}
		}
	}
	return slices.Concat(bySite...)
}

// readCluster reads and judges one cluster. The lookout attaches further reads to the first command on each node, so
// that they cost no round trip.
func (m *Monitor) readCluster(ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, connect engine.Connect) ClusterStatus {
	var lookout records.Lookout
	if len(s.doc.Notifies)+len(s.doc.Schedules) > 0 {
		lookout.Also = append(lookout.Also, m.c.Board(s.doc, s.net, cluster.Name).Peek())
	}
	ofGuests := addGuestPolicyRead(&lookout, s.doc.GuestPolicies(cluster.Name))
	snapshot, upkeep := m.readHealth(ctx, s, cluster, lookout.Along(connect))
	upkeep.Findings = append(upkeep.Findings, ofGuests(cluster.Nodes)...)
	snapshot.Resolved = m.findResolvedIncidents(ctx, s.doc.Site, snapshot.UpdateRecord(), connect)
	wanted := pve.WantedCluster(cluster, s.doc.Site)
	report := health.Judge(snapshot, wanted)

	// The run records and schedules append their findings. These are set aside, because the health may be judged again.
	status := ClusterStatus{Site: s.Name, Report: report}
	m.readRecords(ctx, s, cluster, &lookout, &status)
	m.readSchedules(ctx, s, cluster.Name, peekedBoard(s, cluster, &lookout), &status)
	recorded := status.Report.Findings[len(report.Findings):]
	snapshot.Reserved = reservations(status.Left)
	snapshot.LastKnown = m.lastKnownStates(report.States, status.Left)
	if len(snapshot.Reserved)+len(snapshot.LastKnown) > 0 { // only the records say why a node is off
		report = health.Judge(snapshot, wanted)
	}
	report.Findings = slices.Concat(report.Findings, recorded)
	report.FitRemedies(upkeep.Findings)
	report.Upkeep = upkeep

	// Store the plain report first, since staleAcceptances reads it. In the returned report, accepted findings are
	// marked (Under), and consequences are grouped under their cause (Folded).
	s.states.Store(cluster.Name, snapshot.States())
	s.reports.Store(cluster.Name, report)
	status.Report = report.Under(m.policy(s, cluster.Name)).Folded()
	status.Report.StaleAcceptances = m.staleAcceptances(s, cluster.Name)
	s.boards.Store(cluster.Name, peekedBoard(s, cluster, &lookout))
	status.Report.Declared = m.latestFindings(s, cluster, peekedBoard(s, cluster, &lookout))
	return status
}

func (m *Monitor) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if m.Timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, m.Timeout, fmt.Errorf("no response within %s", humanize.Span(m.Timeout)))
}

func (m *Monitor) readHealth(ctx context.Context, s *monitoredSite, cluster *inventory.Cluster, connect engine.Connect) (health.Snapshot, *health.Maintenance) {
	ctx, cancel := m.withTimeout(ctx)
	defer cancel()
	cache, save := aptCache[health.UpdateCache](m.c, s.Request, "updates", cluster.Name)
	kept, _ := s.backups.LoadOrStore(cluster.Name, &health.BackupLists{})
	lists, _ := kept.(*health.BackupLists)
	snapshot, upkeep := health.ReadWithMaintenance(ctx, cluster.Nodes, connect, cache, lists)
	save(cache)
	snapshot.Dead = func(run, controller string) bool { return m.c.Gone(engine.Owner{Run: run, Controller: controller}) }
	return snapshot, upkeep
}

// Close closes the connections.
func (m *Monitor) Close() error {
	var err error
	for _, s := range m.sites {
		if s.net != nil {
			err = errors.Join(err, s.net.Close())
		}
	}
	return err
}
