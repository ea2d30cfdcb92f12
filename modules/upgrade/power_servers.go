package upgrade

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
)

// A "server" is a guest or a node that provides something to the cluster itself, such as an NFS storage, DNS or the
// QDevice's vote. What it provides is its "role". When a whole cluster stops and starts, servers must stop last and
// start first. They can only be detected while they run, so the stop saves their roles in the shutdown record.

// readPowerViewWithServers calls readPowerView, and meanwhile asks the nodes where their servers are.
func readPowerViewWithServers(ctx context.Context, t module.Target, nodes []string, timeout time.Duration) *powerView {
	var locations []infra.Location
	var coverage infra.Coverage // how completely each node has answered
	var locateErr error
	var locating conc.WaitGroup
	locating.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		locations, coverage, locateErr = gates.Locate(ctx, t, nodes)
	})
	v := readPowerView(ctx, t, nodes, timeout)
	locating.Wait()
	if locateErr != nil && len(v.up) > 0 {
		t.Warn("", "infrastructure guests may stop before the guests that depend on them: "+locateErr.Error())
	}
	v.orderServers(t, locations)
	for _, node := range v.unreachableNodes { // such a node has its own problem
		delete(coverage, node)
	}
	v.servers.Coverage = coverage
	return v
}

// orderServers makes servers start before the guests that depend on them. A server is detected, declared in the site,
// or listed in the shutdown record.
func (v *powerView) orderServers(t module.Target, locations []infra.Location) {
	// The cluster's guest status is some seconds old, so the detection uses a copy with the processes that were just read.
	currentSite := *v.site
	currentSite.Nodes = map[string]*guest.Node{}
	for _, node := range v.up {
		currentSite.Nodes[node] = &guest.Node{Running: map[int]guest.Kind{}}
	}
	for _, g := range v.guestsWhere(v.runs) {
		if n := currentSite.Nodes[g.Node]; n != nil {
			n.Running[g.ID] = g.Kind
		}
	}
	roles := gates.ServerRoles(t, &currentSite, locations) // what guests provide
	exports := infra.FindExports(v.site, locations)        // what nodes provide
	for _, entry := range v.record.Pending(power.Serves) {
		server, role, _ := strings.Cut(entry, "=") // the server is a guest's ID or a node's name
		if id, err := strconv.Atoi(server); err == nil {
			roles.Add(id, infra.Role(role))
		} else if slices.Contains(v.up, server) {
			exports.Restore(v.site, server, infra.Role(role))
		}
	}
	v.servers = infra.New(v.site, roles)
	v.servers.Exports = exports
	v.servers.ManualLogins = infra.FindManualLogins(v.site, locations) // remote disks, such as iSCSI, that a boot does not reconnect
	v.servers.AdjustStartOrder()
}

// serverRoleEntries returns the shutdown record's entries for servers, in the form "server=role". orderServers reads them
// when the cluster starts.
func (v *powerView) serverRoleEntries() (names []string) {
	for id, roles := range v.servers.Roles {
		for _, role := range roles {
			names = append(names, strconv.Itoa(id)+"="+string(role))
		}
	}
	for node := range v.servers.Exports {
		for _, role := range v.servers.RolesOf(node) {
			names = append(names, node+"="+string(role))
		}
	}
	return names
}

// lastGuests returns the IDs of the guests that must stay up until pxrun has finished, and of the servers that these
// need.
func (s *clusterStop) lastGuests() (last, servers []int) {
	for _, g := range s.guestsWhere(s.runs) {
		neededVote := len(s.unreachableNodes) > 0 && s.servers.Has(g.ID, infra.QDevice)
		connectsPxrun := s.servers.Has(g.ID, infra.NetworkAccess, infra.SoleDNS)
		neededByRun := neededVote || isControllerGuest(g, s.controllerIDs) || connectsPxrun
		if neededByRun || slices.Contains(s.args.Last, g.ID) {
			last = append(last, g.ID)
			servers = append(servers, s.servers.NeededBy(g)...)
		}
	}
	return last, servers
}

// serverVerdicts reports the servers that cluster_start could not start, because their dependencies are circular.
// It also reports the guests whose disks need a manual login (as to an iSCSI target), or whose servers are unknown.
func (s *clusterStop) serverVerdicts() (all []gates.Verdict) {
	for _, g := range s.servers.Guests() {
		if s.runs(g) && s.servers.Circular(g) {
			all = append(all, gates.HarmVerdict(s.servers.Cycle(g)))
		}
	}
	var empty infra.Outage // each With method returns a copy, to which it has added the harms that it finds
	for _, node := range s.up {
		for _, harm := range s.servers.WithLostLogins(empty, node, s.servers.RunsOn).Harms {
			all = append(all, gates.HarmVerdict(harm))
		}
	}
	for _, harm := range s.servers.WithPossibleGuestClients(empty, s.runs).Harms {
		all = append(all, gates.HarmVerdict(harm))
	}
	return all
}
