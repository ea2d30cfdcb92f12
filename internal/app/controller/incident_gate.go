package controller

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/explain"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// One command upgrades the clusters A and B, and a guest crashes on A after its upgrade. Such an incident must keep the
// update away from B. ApplyMany, which has a Part for each cluster, ensures that with an incidentGate:
//
//  1. After A, recordUpdated stores a soak.Record on A. It has a baseline, against which new incidents are detected, and
//     the list of clusters that still wait for the update: For = [B].
//  2. Before B, checkCanStart reads all clusters. B is held if A has an incident, or cannot be read.
//  3. After B, recordUpdated removes B from A's list. The list is now empty, so A is no longer watched.

// incidentGate stops an update of several clusters without waves as soon as an updated cluster has an incident. The
// baselines are stored on the clusters, so they survive a repeated command. A nil gate lets every cluster start.
type incidentGate struct {
	c        *Controller
	net      Network
	policies map[string]checks.Policy // the problems that the user accepts, by cluster
	flags    string                   // the flags that select the site in suggested commands
	names    []string                 // the command's clusters, in order
	clusters map[string]soak.Cluster

	mu sync.Mutex
	// pending lists the clusters that have not received the update yet.
	pending []string
}

// newIncidentGate returns nil unless the command updates several clusters. The caller must close the gate.
func (c *Controller) newIncidentGate(ctx context.Context, parts []*Part) (*incidentGate, error) {
	parts = lists.Filter(parts, func(p *Part) bool { return !p.Unplanned && p.Request.Cluster != "" })
	if len(parts) < 2 || !slices.ContainsFunc(parts, c.updatesOrDrainsNodes) {
		return nil, nil
	}
	r := lists.First(parts, c.updatesOrDrainsNodes).Request
	r.SecretsOf = NoRunbooks()
	doc, err := c.For(r.Cluster).Load(ctx, r, WithSecrets)
	if err != nil {
		return nil, err
	}
	net, err := c.Connect(ctx, doc, r, c.View.Warn)
	if err != nil {
		return nil, err
	}
	g := &incidentGate{c: c, net: net, policies: map[string]checks.Policy{}, flags: c.Hint(r), clusters: map[string]soak.Cluster{}}
	for _, p := range parts {
		name := p.Request.Cluster
		g.names = append(g.names, name)
		g.policies[name] = c.AcceptedProblems(doc, p.Request)
		const recordName = "@apply" // Each schedule has a separate record.
		g.clusters[name] = soak.Of(doc.Site, name, recordName, c.Board(doc, net, name), net.Open)
		if p.shouldRun() || p.Code() != engine.ExitDone { // a cluster whose plan failed still lacks the update
			g.pending = append(g.pending, name)
		}
	}
	return g, nil
}

// updatesOrDrainsNodes reports whether a plan installs updates or takes nodes out of service.
func (c *Controller) updatesOrDrainsNodes(p *Part) bool {
	return p.shouldRun() && slices.ContainsFunc(p.Plan.Tasks, func(t engine.TaskPlan) bool {
		m, known := c.Modules.Get(t.Module)
		if t.Skipped != "" || !known {
			return false
		}
		installsUpdates := m.Spec().PinsPackages
		return installsUpdates || t.Module == "drain"
	})
}

func (g *incidentGate) close() {
	if g == nil {
		return
	}
	for _, cluster := range g.clusters {
		cluster.Store.Close()
	}
	_ = g.net.Close() // every write was confirmed or reported
}

// recordUpdated starts watching an updated cluster for incidents on behalf of the pending clusters, and removes it
// from the waiting lists of the other clusters.
func (g *incidentGate) recordUpdated(ctx context.Context, p *Part) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	done := p.Request.Cluster
	g.pending = lists.Without(g.pending, done)
	if len(g.pending) > 0 {
		if _, err := g.clusters[done].Begin(ctx, soak.Upgrade{Run: p.Run, Ended: g.c.Now(), For: g.pending}); err != nil {
			g.c.View.Warn("new incidents on cluster " + done + " cannot be distinguished from earlier incidents: " + err.Error())
		}
	}
	// Errors are safe to ignore here: an outdated list can only hold a cluster, and never lets one start.
	wait.All(g.names, len(g.names), func(name string) error {
		return g.clusters[name].Update(ctx, func(r *soak.Record) { removeWaitingCluster(r, done) })
	})
}

// removeWaitingCluster takes a cluster off a record's list. If it was the last one, the watch for incidents ends.
func removeWaitingCluster(r *soak.Record, cluster string) {
	hadWaitingClusters := len(r.For) > 0
	r.For = lists.Without(r.For, cluster)
	if hadWaitingClusters && len(r.For) == 0 {
		r.ForgetIncidents()
	}
}

// checkCanStart returns the reason why cluster next must not start, or "". It also shows the remedy.
func (g *incidentGate) checkCanStart(ctx context.Context, next string) string {
	if g == nil {
		return ""
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	blockerOf := func(name string) []string { return g.describeBlocker(ctx, name, next) }
	for _, lines := range wait.All(g.names, len(g.names), blockerOf) { // The clusters are read in parallel.
		if len(lines) > 0 {
			g.c.View.Warn(next + " is held: " + strings.Join(lines, "\n"))
			return lines[0]
		}
	}
	return ""
}

// describeBlocker returns why cluster name blocks cluster next, followed by lines of advice, or nil.
func (g *incidentGate) describeBlocker(ctx context.Context, name, next string) []string {
	open, err := g.readBlockingIncidents(ctx, name, next)
	switch {
	case err != nil && slices.Contains(g.pending, name):
		return nil // An unreadable cluster that lacks the update says nothing about the update.
	case err != nil:
		return []string{
			"cluster " + name + " has installed the update, but cannot be read", transport.Explain(err),
			"To continue without that cluster, repeat this command with: --cluster '!" + name + "'",
		}
	case len(open) > 0:
		lines := slices.Concat([]string{schedule.IncidentHold(name, open).Reason}, soak.Details(open))
		if incident.CanRollBack(open) {
			lines = append(lines, "If the update is the cause, roll it back: "+rollbacks.Command+" --cluster "+name+g.flags)
		}
		return append(lines, explain.Acceptance("If the update is not the cause, repeat this command with:", soak.Names(open))...)
	}
	return nil
}

// readBlockingIncidents returns the incidents of cluster name that block cluster next. A cluster does not block itself.
func (g *incidentGate) readBlockingIncidents(ctx context.Context, name, next string) ([]incident.Incident, error) {
	cluster := g.clusters[name]
	defer cluster.Store.Close() // the nodes may reboot before the next check
	record, err := cluster.Read(ctx)
	if err != nil {
		return nil, err
	}
	if name == next {
		return nil, saveIncidentsBeforeUpgrade(ctx, cluster, record, g.policies[name])
	}
	if waitsForThisUpdate := slices.Contains(record.For, next); !waitsForThisUpdate {
		record = soak.Record{Accepted: record.Accepted} // The record is not kept for next, so only its acceptances count.
	}
	return collectUnacceptedIncidents(ctx, cluster, record, g.policies[name])
}

// persistIncidents makes a search for incidents store its findings in the cluster's record.
const persistIncidents = true

// saveIncidentsBeforeUpgrade stores the incidents of a cluster that is about to be upgraded. Its next baseline would
// otherwise hide them as old problems.
func saveIncidentsBeforeUpgrade(ctx context.Context, cluster soak.Cluster, record soak.Record, accepted checks.Policy) error {
	found := soak.Unaccepted(cluster.FindIncidents(ctx, record, accepted, persistIncidents), accepted)
	const baselineEnds = true // Remember then also keeps the incidents that may be temporary.
	return cluster.Update(ctx, func(r *soak.Record) { r.Remember(found, baselineEnds) })
}

// collectUnacceptedIncidents returns the incidents since the record's baseline, those that the record remembers, and
// those that have stopped an update of the cluster halfway.
func collectUnacceptedIncidents(
	ctx context.Context, cluster soak.Cluster, record soak.Record, accepted checks.Policy,
) ([]incident.Incident, error) {
	sinceBaseline := cluster.FindIncidents(ctx, record, accepted, persistIncidents)
	afterUpdate, ofStoppedUpdate, err := cluster.BlockingIncidents(ctx, record, sinceBaseline, accepted, persistIncidents)
	return slices.Concat(afterUpdate, ofStoppedUpdate), err
}
