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
	"github.com/pxrun/pxrun/internal/plan/takeback"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// incidentGate passes an update from cluster to cluster where no waves do, and stops it after an incident. The clusters keep
// the marks, so that repeating the command forgets nothing. A nil relay lets all pass.
type incidentGate struct {
	c        *Controller
	net      Network
	policies map[string]checks.Policy
	flags    string // that find the site
	names    []string
	clusters map[string]soak.Cluster

	mu sync.Mutex
	// pending have yet to get the update.
	pending []string
}

// updatesOrDrainsNodes reports whether a plan installs updates or takes nodes out of service.
func (c *Controller) updatesOrDrainsNodes(p *Part) bool {
	return p.shouldRun() && slices.ContainsFunc(p.Plan.Tasks, func(t engine.TaskPlan) bool {
		m, known := c.Modules.Get(t.Module)
		return t.Skipped == "" && known && (m.Spec().PinsPackages || t.Module == "drain")
	})
}

// newIncidentGate is nil if the parts pass no update on. It must be closed.
func (c *Controller) newIncidentGate(ctx context.Context, parts []*Part) (*incidentGate, error) {
	parts = lists.Filter(parts, func(p *Part) bool { return !p.Skip && p.Request.Cluster != "" })
	if len(parts) < 2 || !slices.ContainsFunc(parts, c.updatesOrDrainsNodes) {
		return nil, nil
	}
	r := lists.First(parts, c.updatesOrDrainsNodes).Request
	accept, err := soak.Accepted(r.Arguments)
	if err != nil {
		return nil, Invalid("--arg %w", err)
	}
	r.SecretsOf = []string{}
	doc, err := c.For(r.Cluster).Load(ctx, r, true)
	if err != nil {
		return nil, err
	}
	net, err := c.Connect(ctx, doc, r, c.View.Warn)
	if err != nil {
		return nil, err
	}
	y := &incidentGate{c: c, net: net, policies: map[string]checks.Policy{}, flags: c.Hint(r), clusters: map[string]soak.Cluster{}}
	for _, p := range parts {
		name := p.Request.Cluster
		y.names = append(y.names, name)
		y.policies[name] = c.Accepts(doc, p.Request).WithIncidents(accept)
		y.clusters[name] = soak.Of(doc.Site, name, "@apply", c.Board(doc, net, name), net.Open)
		if p.shouldRun() || p.Code() != engine.ExitDone {
			y.pending = append(y.pending, name)
		}
	}
	return y, nil
}

func (y *incidentGate) close() {
	if y == nil {
		return
	}
	for _, cluster := range y.clusters {
		cluster.Store.Close()
	}
	_ = y.net.Close() // every write was confirmed or reported
}

// checkCanStart says why a cluster may not begin, and shows the way on; "" if it may.
func (y *incidentGate) checkCanStart(ctx context.Context, next string) string {
	if y == nil {
		return ""
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	against := func(name string) []string { return y.describeBlocker(ctx, name, next) }
	for _, lines := range wait.All(y.names, len(y.names), against) {
		if len(lines) > 0 {
			y.c.View.Warn(next + " is held: " + strings.Join(lines, "\n"))
			return lines[0]
		}
	}
	return ""
}

// describeBlocker is what one cluster has against the next: a reason, and then advice.
func (y *incidentGate) describeBlocker(ctx context.Context, name, next string) []string {
	open, err := y.readBlockingIncidents(ctx, name, next)
	switch {
	case err != nil && slices.Contains(y.pending, name): // it cannot be planned, and is left out
	case err != nil:
		return []string{
			"cluster " + name + " has installed the update, but cannot be read", transport.Explain(err),
			"To continue without that cluster, repeat this command with: --cluster '!" + name + "'",
		}
	case len(open) > 0:
		lines := slices.Concat([]string{schedule.IncidentsOf(name, open).Reason}, soak.Details(open))
		if incident.WayBack(open) {
			lines = append(lines, "If the update is the cause, roll it back: "+takeback.Command+" --cluster "+name+y.flags)
		}
		return append(lines, explain.Acceptance("If the update is not the cause, repeat this command with:", soak.Names(open))...)
	}
	return nil
}

// readBlockingIncidents are those of a cluster that hold the next. That one only remembers its own, before its mark goes.
func (y *incidentGate) readBlockingIncidents(ctx context.Context, name, next string) ([]incident.Incident, error) {
	cluster := y.clusters[name]
	defer cluster.Store.Close() // its nodes may boot before the next look
	record, err := cluster.Read(ctx)
	if err != nil {
		return nil, err
	}
	if name == next {
		found := soak.Open(cluster.Since(ctx, record, y.policies[name], true), y.policies[name])
		return nil, cluster.Update(ctx, func(r *soak.Record) { r.Remember(found, true) })
	}
	if !slices.Contains(record.For, next) {
		record = soak.Record{Accepted: record.Accepted}
	}
	ofSoak, stopped, err := cluster.Holding(ctx, record, cluster.Since(ctx, record, y.policies[name], true), y.policies[name], true)
	return slices.Concat(ofSoak, stopped), err
}

// recordUpdated notes that a cluster has got the update: it is watched for those that follow, and nothing is for it any more.
func (y *incidentGate) recordUpdated(ctx context.Context, p *Part) {
	if y == nil {
		return
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	done := p.Request.Cluster
	other := func(name string) bool { return name != done }
	y.pending = lists.Filter(y.pending, other)
	if len(y.pending) > 0 {
		if _, err := y.clusters[done].Begin(ctx, soak.Upgrade{Run: p.Run, Ended: y.c.Now(), For: y.pending}); err != nil {
			y.c.View.Warn("new incidents on cluster " + done + " cannot be distinguished from earlier incidents: " + err.Error())
		}
	}
	wait.All(y.names, len(y.names), func(name string) error { // a record that stays as it is only holds more
		return y.clusters[name].Update(ctx, func(r *soak.Record) {
			awaited := len(r.For) > 0
			r.For = lists.Filter(r.For, other)
			if awaited && len(r.For) == 0 {
				r.End()
			}
		})
	})
}
