package upgrade

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// A drain migrates guests to the other nodes, its targets. This file deals with targets that may be unable to take guests: a
// node that is absent, one to which a migration has just failed, and one that the drained node cannot connect to.

// addAbsences completes s, the input for the simulation of a drain. Absent gets the nodes that are down or do not answer.
// Tolerated gets the nodes whose absence the user has accepted, for example with --accept offline:pve3.
func (w *world) addAbsences(s *rolling.Situation, policy checks.Policy) {
	s.Accepted = policy
	s.Absent = w.seen.Absent(s.Away)
	s.Tolerated = lists.Filter(w.Names(), func(node string) bool { return policy.Allows(s.AbsenceOf(node)) })
	s.Held = lists.Filter(s.Tolerated, func(node string) bool {
		record := w.ledgers[node]
		return w.isInHAMaintenance(node) && (record == nil || !record.Maintenance)
	})
}

// suspectMigrations holds back the migrations to a target that is in doubt. Migrations run in parallel:
//
//  1. The Proxmox VE task that migrates VM 100 to pve2 fails. Its goroutine calls register at once.
//  2. That goroutine finds out what has happened to the VM, and may retry. This takes time.
//  3. Meanwhile, the migration of VM 101 to pve2 waits in await. It does not start if that of VM 100 has really failed.
type suspectMigrations struct {
	mu  sync.Mutex
	all []*suspectMigration
}

// suspectMigration is a migration whose task has failed. Its goroutine closes settled when the final outcome is known.
type suspectMigration struct {
	guest, target string
	settled       chan struct{}
	failed        bool // valid after settled is closed
}

func (d *suspectMigrations) register(migration *suspectMigration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(d.all, migration)
}

// await waits for the outcome of each suspect migration to target. It returns an error if any of them has really
// failed.
func (d *suspectMigrations) await(ctx context.Context, target string) error {
	d.mu.Lock()
	all := slices.Clone(d.all)
	d.mu.Unlock()
	for _, migration := range all {
		if migration.target != target {
			continue
		}
		select {
		case <-migration.settled:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if migration.failed {
			return fmt.Errorf("not started: the migration of %s to %s has just failed", migration.guest, target)
		}
	}
	return nil
}

// routes returns the source and target of each migration of a drain, including the migrations back to the node.
func (a drainArgs) routes(plans []rolling.Plan) []moves.Route {
	var routes []moves.Route
	for _, p := range plans {
		if p.Fate != rolling.Moves {
			continue
		}
		live := p.Way == guest.Live
		streams := live || p.DiskBytes > 0 // memory or disks are copied over the network
		routes = append(routes, moves.Route{From: p.From, To: p.To, Streams: streams, Live: live})
		migratesBack := p.ByHA || a.BringHome != string(rolling.ReturnNever)
		if migratesBack {
			routes = append(routes, moves.Route{From: p.To, To: p.From, Streams: streams, Live: live})
		}
	}
	return routes
}

// routes returns the source and target of each migration in the simulated run p.
func (b blockArgs) routes(p rolling.Proof) []moves.Route {
	var routes []moves.Route
	for _, step := range p.Steps() {
		routes = append(routes, b.forHost(step.Node).routes(slices.Concat(step.Guests, step.Home))...)
	}
	return routes
}

// tryRoutes tests the connection on each route, and refuses the routes that fail. It also refuses a firewall
// that would keep a node from rejoining Ceph.
func (w *world) tryRoutes(
	ctx context.Context, t module.Target, policy checks.Policy, routes []moves.Route,
) (module.Refusals, error) {
	refusals, err := moves.TryRoutes(ctx, t, w.Site, routes, policy)
	cephBehindFirewall := w.ceph != nil && w.ceph.Firewall && w.ceph.Answers && w.ceph.Conf != nil
	if err != nil || !cephBehindFirewall {
		return refusals, err
	}
	conf := w.ceph.Conf
	closed, err := gates.TryCephPorts(ctx, t, w.cephNodes(), ceph.Networks(conf.PublicNetwork), ceph.Networks(conf.ClusterNetwork))
	return append(refusals, closed...), err
}

// cephNodes are the nodes that were read and have a monitor or an OSD.
func (w *world) cephNodes() (nodes []gates.CephNode) {
	for _, name := range w.Names() {
		hasMonitor := w.ceph.Conf.Has("mon", name)
		hasOSD := slices.ContainsFunc(w.ceph.Map.OSDs, func(o ceph.OSD) bool { return o.NodeName == name })
		if n := w.Nodes[name]; n != nil && n.Err == nil && (hasMonitor || hasOSD) {
			nodes = append(nodes, gates.CephNode{Name: name, Addrs: n.Addrs, Monitor: hasMonitor})
		}
	}
	return nodes
}
