package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// `pxrun status` includes the readiness check, which plans a hypothetical upgrade to see whether it would be refused. It
// also predicts what the loss of one node, link or server would do (a failure.Forecast). Both are slow, so a Monitor that
// reads repeatedly caches them for a few minutes.

const (
	// readinessWithin bounds the plans of one reading, unless the monitor has a timeout.
	readinessWithin = 30 * time.Second
	// readinessFor is how long repeated readings reuse an answer, while the cluster's problems and guests stay the same.
	readinessFor = 5 * time.Minute
)

var errReadinessLate = errors.New("planning timed out; use pxrun schedule check, which has a longer timeout")

// cachedReadiness is a monitor's last answer for a cluster.
type cachedReadiness struct {
	answers     []readiness.Readiness
	forecast    failure.Forecast
	fingerprint string
	until       time.Time
}

// clusterFingerprint summarises the guests and problems of a cluster. A cached answer is valid only while it is
// unchanged.
func clusterFingerprint(r health.Report) string {
	placement := lists.Map(r.GuestList, func(g health.Guest) string { return g.Node + "/" + g.HA })
	return fmt.Sprint(r.Guests.Total, r.Guests.Running, placement, lists.Map(r.Findings, func(f pve.Finding) string { return f.Name }))
}

// readWithReadiness reads a cluster's status and adds the readiness check, if enabled. It may reuse a cached plan, but
// pauses and node states are always fresh.
func (m *Monitor) readWithReadiness(ctx context.Context, planner *Controller, s *monitoredSite, cluster *inventory.Cluster) ClusterStatus {
	if !m.Readiness {
		status := m.readCluster(ctx, s, cluster, s.net.Conn)
		if m.Failures {
			status.Report.Forecast = m.predictFailures(ctx, s, cluster, &sharedReads{dial: s.net.Conn})
		}
		return status
	}
	return m.withFreshObstacles(s, cluster, m.readWithPlans(ctx, planner, s, cluster))
}

// withFreshObstacles adds the obstacles that need no plan, such as a paused schedule. They are never cached.
func (m *Monitor) withFreshObstacles(s *monitoredSite, cluster *inventory.Cluster, status ClusterStatus) ClusterStatus {
	stored, _ := s.boards.Load(cluster.Name)
	board, _ := stored.(*schedule.Board)
	next := nextRun{doc: s.doc, report: status.Report, board: board, policy: m.policy(s, cluster.Name), now: m.c.Now()}
	status.Report.Readiness = lists.Map(status.Report.Readiness, next.addObstacles)
	return status
}

// readWithPlans reads the cluster's health, and then plans its upgrades with the same connections and read results.
// planner loads the site for the plans.
func (m *Monitor) readWithPlans(ctx context.Context, planner *Controller, s *monitoredSite, cluster *inventory.Cluster) ClusterStatus {
	r := s.Request
	r.Cluster = cluster.Name
	requests := upgradeRequests(s.doc, r)
	connect := (&dialingOnce{Network: s.net}).Conn // an unreachable node costs only one timeout
	reads := &sharedReads{dial: connect}           // the forecast reuses what the plans have read
	ctx = frame.Once(ctx, readsOfHealthAndPlan())  // the plans reuse what the health check has read

	// Read the health, and use the cached answers if they are still valid.
	stored, _ := s.readiness.LoadOrStore(cluster.Name, &cachedReadiness{})
	cached, _ := stored.(*cachedReadiness)
	expired := !m.c.Now().Before(cached.until)
	status := m.readCluster(ctx, s, cluster, connect)
	status.Report.Readiness = cached.answers
	status.Report.Forecast = cached.forecast
	current := clusterFingerprint(status.Report)
	if !expired && current == cached.fingerprint {
		return status
	}
	if m.BeforeReadiness != nil && ctx.Err() == nil {
		m.BeforeReadiness(m.withFreshObstacles(s, cluster, status)) // lets the caller show the health during the slow part
	}

	// The forecast needs the reads of a completed readiness check. Without those, it is made only on request (m.Failures).
	status.Report.Forecast = failure.Forecast{FailuresUnknown: "readiness was not checked (use --failures)"}
	if reason := whyUnplannable(status.Report); reason != nil {
		if m.Failures {
			status.Report.Forecast = m.predictFailures(ctx, s, cluster, reads)
		}
		status.Report.Readiness = unknownReadiness(requests, reason)
	} else {
		planning, cancel := context.WithTimeoutCause(ctx, cmp.Or(m.Timeout, readinessWithin), errReadinessLate)
		defer cancel()
		connectForPlans := func(_ context.Context, host string) (transport.Conn, error) {
			return reads.connectRecording(planning, host) // the connection is shared, so it must not depend on one plan's context
		}
		planned, runActive := planner.planReadiness(planning, connectForPlans, s.doc.Site, requests)
		status.Report.Readiness = planned
		if completed := !runActive && planning.Err() == nil; completed || m.Failures {
			status.Report.Forecast = m.predictFailures(ctx, s, cluster, reads)
		}
		reads.dropEndedLocks(planning, &status.Report, cluster.Nodes) // a backup may have unlocked its guest during planning
		if runActive {
			// A run has taken the lease since the report was read. The fingerprint would not change when that run ends,
			// so the answer is stored as expired.
			*cached = cachedReadiness{answers: planned}
			return status
		}
	}
	*cached = cachedReadiness{answers: status.Report.Readiness, forecast: status.Report.Forecast, fingerprint: current, until: m.c.Now().Add(readinessFor)}
	return status
}
