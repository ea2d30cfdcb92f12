package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Besides a cluster's health, `pxrun status` answers two questions:
//
//   - Readiness: would an upgrade be refused now? To find out, it plans a hypothetical upgrade.
//   - The forecast: what would the loss of one node, link or server do?
//
// Both are slow. A Monitor that reads a cluster repeatedly therefore reads the health every time, but reuses these answers for
// a few minutes, as long as the cluster's guests and problems stay the same.
//
// The health check, the readiness check and the forecast need partly the same data, so each reuses the reads of the one before
// it.

const (
	// readinessWithin limits the time for planning, unless the monitor has its own timeout.
	readinessWithin = 30 * time.Second
	// readinessFor is how long the answers are reused.
	readinessFor = 5 * time.Minute
)

var errReadinessLate = errors.New("planning timed out; use pxrun schedule check, which has a longer timeout")

// cachedReadiness holds a cluster's last readiness (the field answers) and its last forecast.
type cachedReadiness struct {
	answers     []readiness.Readiness
	forecast    failure.Forecast
	fingerprint string
	until       time.Time
}

// readWithReadiness reads a cluster's status. m.Readiness adds the readiness and the forecast; m.Failures alone, only the forecast.
// planner is a copy of the monitor's controller, in which the plans of all clusters share the work of loading the site.
func (m *Monitor) readWithReadiness(ctx context.Context, planner *Controller, s *monitoredSite, cluster *inventory.Cluster) ClusterStatus {
	ctx = ceph.Hurry(ctx)
	if !m.Readiness {
		status := m.readCluster(ctx, s, cluster, s.net.Conn)
		if m.Failures {
			status.Report.Forecast = m.predictFailures(ctx, s, cluster, withPrefetch(s.net.Conn))
		}
		return status
	}
	return m.withFreshObstacles(s, cluster, m.readWithPlans(ctx, planner, s, cluster))
}

// readWithPlans reads the cluster's health, and adds both answers, from the cache if possible.
func (m *Monitor) readWithPlans(ctx context.Context, planner *Controller, s *monitoredSite, cluster *inventory.Cluster) ClusterStatus {
	request := s.Request
	request.Cluster = cluster.Name
	connect := (&dialingOnce{Network: s.net}).Conn // An unreachable node costs only one timeout.
	checks := slowStatusChecks{
		monitor: m, planner: planner, site: s, cluster: cluster,
		upgrades: upgradeRequests(s.doc, request), connect: withPrefetch(connect),
	}
	ctx = frame.Once(ctx, readsOfHealthAndPlan()) // The plans reuse what the health check has read.

	cache := s.readinessCacheOf(cluster.Name)
	expired := !m.c.Now().Before(cache.until)
	status := m.readCluster(ctx, s, cluster, connect)
	report := &status.Report
	report.Readiness, report.Forecast = cache.answers, cache.forecast
	fingerprint := clusterFingerprint(*report)
	if !expired && fingerprint == cache.fingerprint {
		return status
	}

	if m.BeforeReadiness != nil && ctx.Err() == nil { // The caller can show the health during the slow checks.
		m.BeforeReadiness(m.withFreshObstacles(s, cluster, status))
	}
	if runActive := checks.addAnswers(ctx, report); runActive {
		// The fingerprint would not change when that run ends, so the answer is stored as already expired.
		*cache = cachedReadiness{answers: report.Readiness}
		return status
	}
	*cache = cachedReadiness{
		answers: report.Readiness, forecast: report.Forecast, fingerprint: fingerprint, until: m.c.Now().Add(readinessFor),
	}
	return status
}

func (s *monitoredSite) readinessCacheOf(cluster string) *cachedReadiness {
	stored, _ := s.readiness.LoadOrStore(cluster, &cachedReadiness{})
	cache, _ := stored.(*cachedReadiness)
	return cache
}

// clusterFingerprint summarises the guests and problems of a cluster. A cached answer is valid only while it is
// unchanged.
func clusterFingerprint(r health.Report) string {
	placement := lists.Map(r.GuestList, func(g health.Guest) string { return g.Node + "/" + g.HA })
	return fmt.Sprint(r.Guests.Total, r.Guests.Running, placement, lists.Map(r.Findings, func(f pve.Finding) string { return f.Name }))
}

// slowStatusChecks computes the readiness and the forecast of one cluster.
type slowStatusChecks struct {
	monitor  *Monitor
	planner  *Controller
	site     *monitoredSite
	cluster  *inventory.Cluster
	upgrades []Request       // the upgrades to plan
	connect  connectPrefetch // records what the plans read, so that the forecast need not read it again
}

// addAnswers stores both answers in the report. runActive says that a run has taken the lease since the report was read, which
// has prevented the plans.
func (c slowStatusChecks) addAnswers(ctx context.Context, report *health.Report) (runActive bool) {
	if answers := answerWithoutPlan(c.upgrades, *report); answers != nil {
		report.Forecast = c.forecastIfRequested(ctx)
		report.Readiness = answers
		return false
	}
	planning, cancel := context.WithTimeoutCause(ctx, cmp.Or(c.monitor.Timeout, readinessWithin), errReadinessLate)
	defer cancel()
	connect := func(_ context.Context, host string) (transport.Conn, error) {
		conn, err := c.connect(planning, host) // The connection is shared, so it must not depend on one plan's context.
		if err != nil {
			return nil, err
		}
		return conn.Recording(), nil
	}
	report.Readiness, runActive = c.planner.planReadiness(planning, connect, c.site.doc.Site, c.upgrades)
	if plansCompleted := !runActive && planning.Err() == nil; plansCompleted {
		report.Forecast = c.monitor.predictFailures(ctx, c.site, c.cluster, c.connect)
	} else {
		report.Forecast = c.forecastIfRequested(ctx)
	}
	dropEndedLocks(planning, connect, report, c.cluster.Nodes) // A backup may have unlocked its guest during planning.
	return runActive
}

// forecastIfRequested is for a forecast that cannot reuse the reads of completed plans, and therefore needs --failures.
func (c slowStatusChecks) forecastIfRequested(ctx context.Context) failure.Forecast {
	if c.monitor.Failures {
		return c.monitor.predictFailures(ctx, c.site, c.cluster, c.connect)
	}
	return failure.Forecast{FailuresUnknown: "readiness was not checked (use --failures)"}
}

// withFreshObstacles adds the reasons against an upgrade that need no plan, such as a paused schedule. They are never cached.
func (m *Monitor) withFreshObstacles(s *monitoredSite, cluster *inventory.Cluster, status ClusterStatus) ClusterStatus {
	stored, _ := s.boards.Load(cluster.Name)
	board, _ := stored.(*schedule.Board)
	next := nextRun{doc: s.doc, report: status.Report, board: board, policy: m.acceptedProblems(s, cluster.Name), now: m.c.Now()}
	status.Report.Readiness = lists.Map(status.Report.Readiness, next.addObstacles)
	return status
}

// readsOfHealthAndPlan lists the reads whose results the readiness check reuses from the health check. It excludes
// "id", which has the node's clock, and "guests", which must match the guests' configurations.
func readsOfHealthAndPlan() []frame.Read {
	node := slices.DeleteFunc(pve.NodeReads(), func(r frame.Read) bool { return r.Name == "id" || r.Name == "guests" })
	return slices.Concat(node, health.ReusableReads(), packages.BootReads(), packages.ESPReads(), boot.PendingReads(),
		[]frame.Read{major.UnfinishedRead})
}

// connectPrefetch returns the same Prefetch for each call with a host.
type connectPrefetch func(ctx context.Context, host string) (*transport.Prefetch, error)

func withPrefetch(connect engine.Connect) connectPrefetch {
	var byHost sync.Map
	return func(ctx context.Context, host string) (*transport.Prefetch, error) {
		conn, err := connect(ctx, host)
		if err != nil {
			return nil, err
		}
		stored, _ := byHost.LoadOrStore(host, transport.NewPrefetch(conn))
		fetched, _ := stored.(*transport.Prefetch)
		return fetched, nil
	}
}
