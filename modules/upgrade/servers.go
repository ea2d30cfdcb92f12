package upgrade

import (
	"context"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// A "server" is an infrastructure guest: one that the cluster itself needs, such as a VM that exports an NFS storage or
// runs the QDevice (the "arbiter"). This file finds the servers while the cluster state (type world) is read. It then
// computes the infra.Outage of a drain or a reboot: the services that would be interrupted, and who would be harmed.
// The gates decide from that outage whether the node may go down.

// serverLocator collects from all nodes where the services that they use are located.
type serverLocator struct {
	t  module.Target
	mu sync.Mutex

	locations []infra.Location
	complete  bool         // at least one node has answered
	failure   error        // of the latest answer
	unread    unreadByNode // output that was not understood
}

// connect returns a connection that asks for the servers in the round trip of another read.
func (l *serverLocator) connect(ctx context.Context, node string) (transport.Conn, error) {
	conn, err := l.t.Conn(ctx, node)
	return gates.LocatingConn{Conn: conn, Node: node, Found: l.add}, err
}

func (l *serverLocator) add(node string, found []infra.Location, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.locations = append(l.locations, found...)
	l.complete = l.complete || err == nil
	l.failure = err
	l.unread.add(node, forms.In(err))
}

// findServers finds the running guests that the cluster depends on.
func (w *world) findServers(l *serverLocator) {
	w.unreadQueries = l.unread
	if !l.complete && l.failure != nil {
		w.Unread["the neighbour tables"] = l.failure.Error()
	}
	w.servers.Roles = gates.ServerRoles(l.t, w.Site, l.locations)
	w.servers.Exports = infra.FindExports(w.Site, l.locations)
	w.servers.ManualLogins = infra.FindManualLogins(w.Site, l.locations)
	w.addRecordedServers()
}

// addRecordedServers adds the servers of drain records, which cannot be found while they are stopped, and sets the start order.
func (w *world) addRecordedServers(records ...*ledger) {
	before := w.servers
	w.servers = drainrecord.OrderServers(w.Site, w.servers.Roles, records...)
	w.servers.Exports = before.Exports
	w.servers.ManualLogins = before.ManualLogins
}

// outage returns the infrastructure services that the drain interrupts. If the node will reboot or leave permanently,
// it includes the node's own services. The gates of the reboot check the guests that stay on the node.
func (e emptying) outage(plans []rolling.Plan, work rolling.Work) infra.Outage {
	const reboots = false // a server that stays on the node keeps running during the drain
	o := e.w.outage(e.node, func(g guest.Guest) infra.Fate {
		guestPlan := lists.First(plans, func(p rolling.Plan) bool { return p.ID == g.ID })
		return guestPlan.Interruption(reboots)
	})
	nodeGoesDown := work.Reboot == rolling.Yes || e.args.Permanent
	if !nodeGoesDown {
		return o
	}
	nodeAfterDrain := func(g guest.Guest) string {
		if p, moves := lists.Find(plans, func(p rolling.Plan) bool { return p.ID == g.ID && p.Fate == rolling.Moves }); moves {
			return p.To
		}
		return e.w.servers.RunsOn(g)
	}
	if !e.args.Permanent {
		o = e.w.servers.WithLostLogins(o, e.node, nodeAfterDrain)
	}
	return e.w.servers.WithNodeDown(o, e.node, nodeAfterDrain)
}

// outage returns the services that are interrupted if each server on the node is treated as fate says. It includes a
// QDevice that the node's drain has already stopped.
func (w *world) outage(node string, fate func(guest.Guest) infra.Fate) infra.Outage {
	o := w.servers.Without(node, fate)
	if losesQDevice := o.Arbiter != ""; !losesQDevice {
		o.Arbiter = w.ledgers[node].StoppedArbiter()
	}
	return o
}

// withOutage sets o.Outage to the services that the cluster loses when the node goes down with its remaining guests.
func withOutage(ctx context.Context, t module.Target, node string, o gateOptions) (gateOptions, error) {
	inCluster := t.Cluster() != nil && slices.Contains(t.Cluster().Nodes, node)
	guestsRemain := o.Empty && len(o.Stay) > 0 // the node must be empty, except for the guests in Stay
	if !inCluster || !guestsRemain {
		return o, nil
	}
	w, err := readClusterWithRecords(ctx, t, node, o.Away)
	if err != nil && rollbacks.Tolerates(t).NoQuorum { // the reboot may bring the quorum back
		return o, nil
	}
	if err != nil {
		return o, err
	}
	o.Outage = w.outage(node, func(g guest.Guest) infra.Fate {
		if entry, _ := w.ledgers[node].Find(g.SID()); entry.AtReboot == rolling.Shutdown {
			return infra.Stops
		}
		return infra.WithNode
	})
	o.Outage = w.servers.WithLostLogins(o.Outage, node, w.servers.RunsOn)
	return o, nil
}

// startsAfterServer reports whether the node's boot would start a guest before a server on that node is ready.
func (e emptying) startsAfterServer(record *ledger, g guest.Guest) bool {
	entry, _ := record.Find(g.SID())
	stoppedByDrain := entry.Fate == rolling.StopsIt
	startedByBoot := g.OnBoot && g.Node == e.node
	if !stoppedByDrain || !startedByBoot {
		return false
	}
	return slices.ContainsFunc(e.w.servers.Guests(), func(server guest.Guest) bool {
		serverEntry, _ := record.Find(server.SID())
		return serverEntry.DownWithNode() && e.w.servers.NeedsToStart(g, server.ID)
	})
}

// previewRestart reads the gates of a reboot once, for a plan.
func previewRestart(ctx context.Context, t module.Target, node string, args rebootArgs) module.Refusals {
	o, _ := withOutage(ctx, t, node, gateOptionsOf(ctx, t, node, args)) // the gates refuse a cluster that cannot be read
	return gates.Look(ctx, t, node, o).Refusals(o.Gate)
}
