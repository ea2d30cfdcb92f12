package controller

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Diagnose collects the material for a diagnostic report. It runs the reads of `pxrun status` and plans an upgrade,
// while its caller observes every command through a Tap. An empty, temporary state folder keeps all caches out.

// The phases of Diagnose.
const (
	PhaseStatus    = "status"
	PhasePlan      = "plan"
	PhaseIncidents = "incidents"
)

const (
	diagnoseStatusWithin = 2 * time.Minute
	diagnosePlanWithin   = 15 * time.Minute
)

// Diagnosis is the result of status and of an upgrade's plan. Its texts are not redacted.
type Diagnosis struct {
	Nodes  []inventory.Host
	Status health.Report
	// Plan is nil if PlanErr is set. A refused plan is not an error.
	Plan    *engine.Plan
	PlanErr error
}

// Tap lets the caller of Diagnose wrap or replace the connection to a node in each phase. connect reaches the real
// node.
type Tap func(ctx context.Context, phase string, node inventory.Host, connect engine.Connect) (transport.Conn, error)

// Diagnose makes the reads of status and of an upgrade's plan on one cluster. Each node answers every read itself, since
// no cache is used. The site's tasks, hooks and gates are left out.
func (c *Controller) Diagnose(ctx context.Context, r Request, tap Tap) (d Diagnosis, err error) {
	state, err := os.MkdirTemp("", "pxrun-report-")
	if err != nil {
		return d, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(state)) }()
	fresh := *c
	fresh.StateDir = func() (string, error) { return state, nil }
	m := fresh.Monitor(Site{Request: r})
	m.Readiness = true // include the check whether an upgrade could run now
	m.Timeout = diagnoseStatusWithin
	defer func() { _ = m.Close() }() // it has only read
	if _, err := m.Open(ctx); err != nil {
		return d, err
	}
	site := m.sites[0]
	cluster, err := ChooseCluster(site.doc, r.Cluster)
	if err != nil {
		return d, err
	}
	d.Nodes = lists.Filter(site.doc.Site.Hosts, func(h inventory.Host) bool { return slices.Contains(cluster.Nodes, h.Name) })
	net := &dialingOnce{Network: site.net} // an unreachable node costs only one timeout
	site.net = tappedNetwork{net, d.Nodes, PhaseStatus, tap}
	d.Status = m.Read(ctx, nil)[0].Report
	site.net = tappedNetwork{net, d.Nodes, PhasePlan, tap}
	r.Cluster = cluster.Name
	d.Plan, d.PlanErr = fresh.planPendingUpdates(ctx, site, r)
	// Only a run searches for incidents. The tap records the answers, and whether they are understood.
	tapped := tappedNetwork{net, d.Nodes, PhaseIncidents, tap}
	incident.Read(ctx, cluster.Nodes, tapped.Conn, pve.WantedCluster(cluster, site.doc.Site), incident.Baseline{})
	return d, context.Cause(ctx)
}

// planPendingUpdates plans the built-in upgrade. If schedules run that upgrade, it uses the arguments of the first one.
func (c *Controller) planPendingUpdates(ctx context.Context, site *monitoredSite, r Request) (*engine.Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, diagnosePlanWithin)
	defer cancel()
	r.Runbook = defaultUpgradeRunbook
	if scheduled, found := lists.Find(upgradeRequests(site.doc, r), func(r Request) bool { return r.Runbook == defaultUpgradeRunbook }); found {
		r = scheduled
	}
	s, err := c.loadUpgrade(ctx, r)
	if err != nil {
		return nil, err
	}
	s.uncached = true
	rewriter := upgradeRewriter{refused: map[string]module.Refusals{}, blocks: map[string]*engine.Rolling{}}
	siteFiles := s.doc.Names
	// The rewriter keeps the built-in tasks unchanged, and disables the site's own code.
	rewriter.keeps = func(t engine.Task) bool {
		return !belongsToHook(&t) && t.Module.Spec().Name != "gate" && !slices.Contains(siteFiles, t.Range.Filename)
	}
	book := *s.book
	book.Site = site.doc.Site // the inventory to which the connections belong
	book.Steps = rewriter.rewrite(book.Steps)
	s.startOnConnections(site.net.Conn)
	defer func() { _ = s.Close() }() // it has only read
	plan, problems := s.engine.Plan(ctx, &book)
	if err := cmp.Or(ctx.Err(), firstError(problems)); err != nil {
		return nil, err
	}
	return plan, nil
}

// tappedNetwork passes the connections to the cluster's nodes through a Tap.
type tappedNetwork struct {
	Network
	nodes []inventory.Host
	phase string
	tap   Tap
}

// Conn implements Network.
func (n tappedNetwork) Conn(ctx context.Context, host string) (transport.Conn, error) {
	node, found := lists.Find(n.nodes, func(h inventory.Host) bool { return h.Name == host })
	if !found {
		return n.Network.Conn(ctx, host)
	}
	return n.tap(ctx, n.phase, node, n.Network.Conn)
}
