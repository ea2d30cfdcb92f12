package upgrade

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// A "server" is a guest that the cluster itself needs, such as a VM that exports an NFS storage. It must start before the
// guests that use it. This file finds the servers while the cluster state (type world) is read:
//
//  1. Each node reports a "location" for each service that it uses: the IP address, and the MAC address from the node's
//     neighbour (ARP) table.
//  2. findServers matches the locations with the running guests.
//  3. A stopped server cannot be found in that way, so addRecordedServers adds those that drains have recorded.
//
// Before a drain or reboot, the gates need the node's infra.Outage: the interrupted services, and the "clients" that use them.
//
//  1. The services of the servers on the node that stop or restart.
//  2. Remote disks that need a manual login after the node's reboot (WithLostLogins).
//  3. Storage that the node itself exports (WithNodeDown).

// findServers sets w.servers from the nodes' answers to infra.Probe, and notes those that are missing or were not understood.
func (w *world) findServers(t module.Target, away []string) {
	w.servers.Coverage = infra.NewCoverage(t.Cluster().Nodes, away)
	var locations []infra.Location
	var errs []error
	for _, node := range slices.Sorted(maps.Keys(w.answers)) {
		located := w.answers[node].Ahead
		if !located.Complete() {
			continue
		}
		found, err := infra.Parse(node, located.Results[0])
		locations = append(locations, found...)
		errs = append(errs, err)
		w.servers.Coverage[node] = gates.LocatorAnswer(t, err)
		w.unreadQueries.add(node, forms.EssentialUnreadIn(err))
	}
	if failedEverywhere := len(errs) > 0 && !slices.Contains(errs, nil); failedEverywhere {
		w.Unread["the neighbour tables"] = errs[0].Error() // Unread lists the missing information
	}
	w.servers.Roles = gates.ServerRoles(t, w.Site, locations)          // what each guest provides
	w.servers.Exports = infra.FindExports(w.Site, locations)           // what the nodes themselves provide
	w.servers.ManualLogins = infra.FindManualLogins(w.Site, locations) // remote disks that a boot does not reconnect
	w.addRecordedServers()                                             // without records, this only sets the start order
}

// addRecordedServers adds the servers that the drain records list. It then changes the start order of the guests in
// w.Site, so that every server precedes its clients.
func (w *world) addRecordedServers(records ...*ledger) {
	updated := drainrecord.OrderServers(w.Site, w.servers.Roles, records...)
	// OrderServers was only given the roles, so the other findings are copied.
	updated.Coverage = w.servers.Coverage
	updated.Exports = w.servers.Exports
	updated.ManualLogins = w.servers.ManualLogins
	w.servers = updated
}

// drainOutage returns the outage from the servers that a drain moves or stops, as plans says. If the node will then reboot or
// leave for good, it adds the outage from the node itself (parts 2 and 3).
func (e emptying) drainOutage(plans []rolling.Plan, work rolling.Work) infra.Outage {
	fateInDrain := func(g guest.Guest) infra.Fate {
		guestPlan := lists.First(plans, func(p rolling.Plan) bool { return p.ID == g.ID })
		// A server that stays on the node keeps running during the drain. withRebootOutage covers it later.
		const includeReboot = false
		return guestPlan.Interruption(includeReboot)
	}
	outage := e.w.outageOfServersOn(e.node, fateInDrain)
	nodeGoesDown := work.Reboot == rolling.Yes || e.args.Permanent
	if !nodeGoesDown {
		return outage
	}
	nodeAfterDrain := func(g guest.Guest) string {
		if p, moves := lists.Find(plans, func(p rolling.Plan) bool { return p.ID == g.ID && p.Fate == rolling.Moves }); moves {
			return p.To
		}
		return e.w.servers.RunsOn(g)
	}
	if comesBack := !e.args.Permanent; comesBack {
		outage = e.w.servers.WithLostLogins(outage, e.node, nodeAfterDrain)
	}
	outage = e.w.servers.WithPossibleNodeClients(outage, e.node, nodeAfterDrain)
	return e.w.servers.WithNodeDown(outage, e.node, nodeAfterDrain)
}

// withRebootOutage sets options.Outage for the gates before a reboot: parts 1 and 2, for the guests that the drain has left on
// the node.
func withRebootOutage(ctx context.Context, t module.Target, node string, options gateOptions) (gateOptions, error) {
	inCluster := t.Cluster() != nil && slices.Contains(t.Cluster().Nodes, node)
	guestsRemain := options.Empty && len(options.Stay) > 0 // the node must be empty, except for the guests in Stay
	if !inCluster || !guestsRemain {
		return options, nil
	}
	cluster, err := readClusterWithRecords(ctx, t, node, options.Away)
	if err != nil && rollbacks.Tolerates(t).NoQuorum { // the reboot may bring the quorum back
		options.Outage = outageWithoutQuorum(ctx, t, node)
		return options, nil
	}
	if err != nil {
		return options, err
	}
	fateAtReboot := func(g guest.Guest) infra.Fate {
		if entry, _ := cluster.ledgers[node].Find(g.SID()); entry.AtReboot == rolling.Shutdown {
			return infra.Stops
		}
		return infra.WithNode // it runs until the node goes down
	}
	options.Outage = cluster.outageOfServersOn(node, fateAtReboot)
	options.Outage = cluster.servers.WithLostLogins(options.Outage, node, cluster.servers.RunsOn)
	return options, nil
}

// outageOfServersOn computes part 1. fate says what happens to each server on the node.
func (w *world) outageOfServersOn(node string, fate func(guest.Guest) infra.Fate) infra.Outage {
	outage := outageOfGuests(w.servers, node, fate)
	// Arbiter names the interrupted QDevice. If there is none, the drain record may name one that is already stopped.
	if outage.Arbiter == "" {
		outage.Arbiter = w.ledgers[node].StoppedArbiter()
	}
	return outage
}

// outageOfGuests returns the harm that interrupting a node's guests does to their clients. That includes "possible" clients,
// whose server could not be located and so may be one of these guests.
func outageOfGuests(servers infra.Servers, node string, fate func(guest.Guest) infra.Fate) infra.Outage {
	isInterrupted := func(g guest.Guest) bool { return g.Node == node && fate(g) != infra.Runs }
	outageOfKnownServers := servers.Without(node, fate)
	return servers.WithPossibleGuestClients(outageOfKnownServers, isInterrupted)
}

// outageWithoutQuorum finds the clients on other nodes that a reboot would harm in a cluster without quorum. Guests keep
// running in such a cluster. The node's own guests are left to its shutdown, because pxrun cannot stop them in order.
func outageWithoutQuorum(ctx context.Context, t module.Target, node string) (outage infra.Outage) {
	nodes := t.Cluster().Nodes
	// Ask each node which servers it uses. coverage says how completely each has answered, so the error is not needed.
	locations, coverage, _ := gates.Locate(ctx, t, nodes)
	reachableNodes := lists.Filter(nodes, func(name string) bool { return coverage[name] != infra.Silent })
	// Ignore an incomplete answer from the rebooting node, because only clients on other nodes matter.
	if coverage[node] != infra.Complete {
		delete(coverage, node)
	}
	// Use the guests' configurations from the first node that can supply them.
	for _, from := range reachableNodes {
		site, err := gates.ReadPossiblyStaleGuests(ctx, t, from, reachableNodes)
		if err != nil {
			continue
		}
		servers := infra.New(site, gates.ServerRoles(t, site, locations))
		servers.Coverage = coverage
		allDie := func(guest.Guest) infra.Fate { return infra.Dies }
		return outage.WithHarms(outageOfGuests(servers, node, allDie).Harms...)
	}
	// Without the configurations, any of the node's guests may be the server that another node uses.
	for _, client := range infra.ClientNodes(locations) {
		if client != node {
			outage = outage.WithHarms(infra.Unlocated(client, "its guests"))
		}
	}
	return outage
}
