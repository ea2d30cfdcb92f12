package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// This file tests the network before a drain relies on it. routes lists the pairs of nodes between which guests will
// migrate, and tryRoutes checks that they can connect. A rolling.Plan says what a drain does with one guest.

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

// routes returns the source and target of each migration in the simulated run p. It skips the nodes whose arguments
// ignore this check; their own drains record what was ignored.
func (b blockArgs) routes(p rolling.Proof) []moves.Route {
	var routes []moves.Route
	for _, step := range p.Steps() {
		if a := b.forHost(step.Node); !slices.Contains(a.Ignore, gates.MigrationNetwork) {
			routes = append(routes, a.routes(step.Guests)...)
		}
	}
	return routes
}

// tryRoutes tests the migration network on each route, and refuses the routes that fail. It also refuses a firewall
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
