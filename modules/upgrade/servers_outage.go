package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// A "server" is a guest that the cluster itself needs, such as a VM that exports an NFS storage or runs the QDevice.
// Before a node is drained or rebooted, the gates need its infra.Outage: the services that would be interrupted, and the
// guests that would be harmed. An outage has up to three parts:
//
//  1. The services of the servers on the node that stop or restart.
//  2. Remote disks that need a manual login after the node's reboot (WithLostLogins).
//  3. Storage that the node itself exports (WithNodeDown).
//
// A drain counts part 1 for the guests that it moves or stops, and the other parts if the node will go down. A reboot
// counts parts 1 and 2 for the guests that the drain has left on the node.

// drainOutage returns the outage of a drain. plans says what the drain does with each guest.
func (e emptying) drainOutage(plans []rolling.Plan, work rolling.Work) infra.Outage {
	const reboots = false // a server that stays on the node keeps running during the drain
	fateInDrain := func(g guest.Guest) infra.Fate {
		guestPlan := lists.First(plans, func(p rolling.Plan) bool { return p.ID == g.ID })
		return guestPlan.Interruption(reboots)
	}
	o := e.w.outageOfServersOn(e.node, fateInDrain)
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
	if comesBack := !e.args.Permanent; comesBack {
		o = e.w.servers.WithLostLogins(o, e.node, nodeAfterDrain)
	}
	o = e.w.servers.WithPossibleNodeClients(o, e.node, nodeAfterDrain)
	return e.w.servers.WithNodeDown(o, e.node, nodeAfterDrain)
}

// withRebootOutage adds the outage of a reboot to the options of its gates.
func withRebootOutage(ctx context.Context, t module.Target, node string, o gateOptions) (gateOptions, error) {
	inCluster := t.Cluster() != nil && slices.Contains(t.Cluster().Nodes, node)
	guestsRemain := o.Empty && len(o.Stay) > 0 // the node must be empty, except for the guests in Stay
	if !inCluster || !guestsRemain {
		return o, nil
	}
	w, err := readClusterWithRecords(ctx, t, node, o.Away)
	if err != nil && rollbacks.Tolerates(t).NoQuorum { // the reboot may bring the quorum back
		o.Outage = outageWithoutQuorum(ctx, t, node)
		return o, nil
	}
	if err != nil {
		return o, err
	}
	fateAtReboot := func(g guest.Guest) infra.Fate {
		if entry, _ := w.ledgers[node].Find(g.SID()); entry.AtReboot == rolling.Shutdown {
			return infra.Stops
		}
		return infra.WithNode // it runs until the node goes down
	}
	o.Outage = w.outageOfServersOn(node, fateAtReboot)
	o.Outage = w.servers.WithLostLogins(o.Outage, node, w.servers.RunsOn)
	return o, nil
}

// outageOfServersOn computes part 1, for both a drain and a reboot. fate says what happens to each server on the node. The result
// includes a QDevice (the "arbiter") that the node's drain has already stopped.
func (w *world) outageOfServersOn(node string, fate func(guest.Guest) infra.Fate) infra.Outage {
	o := outageOfGuests(w.servers, node, fate)
	if losesQDevice := o.Arbiter != ""; !losesQDevice {
		o.Arbiter = w.ledgers[node].StoppedArbiter()
	}
	return o
}

// outageOfGuests returns the harm that interrupting a node's guests does to their clients. That includes "possible" clients,
// whose server could not be located and so may be one of these guests.
func outageOfGuests(servers infra.Servers, node string, fate func(guest.Guest) infra.Fate) infra.Outage {
	isInterrupted := func(g guest.Guest) bool { return g.Node == node && fate(g) != infra.Runs }
	return servers.WithPossibleGuestClients(servers.Without(node, fate), isInterrupted)
}

// outageWithoutQuorum finds the clients on other nodes that a reboot would harm in a cluster without quorum. Guests keep
// running in such a cluster. The node's own guests are left to its shutdown, because pxrun cannot stop them in order.
func outageWithoutQuorum(ctx context.Context, t module.Target, node string) (o infra.Outage) {
	nodes := t.Cluster().Nodes
	locations, coverage, _ := gates.Locate(ctx, t, nodes) // coverage has the failures
	answering := lists.Filter(nodes, func(name string) bool { return coverage[name] != infra.Silent })
	if coverage[node] != infra.Complete {
		delete(coverage, node)
	}
	for _, from := range answering {
		site, err := gates.ReadPossiblyStaleGuests(ctx, t, from, answering)
		if err != nil {
			continue
		}
		servers := infra.New(site, gates.ServerRoles(t, site, locations))
		servers.Coverage = coverage
		allDie := func(guest.Guest) infra.Fate { return infra.Dies }
		return o.WithHarms(outageOfGuests(servers, node, allDie).Harms...)
	}
	// Without the configurations, any of the node's guests may be the server that another node uses.
	for _, client := range infra.ClientNodes(locations) {
		if client != node {
			o = o.WithHarms(infra.Unlocated(client, "its guests"))
		}
	}
	return o
}
