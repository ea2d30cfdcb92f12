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
func readPowerViewWithServers(ctx context.Context, t module.Target, nodes []string, within time.Duration) *powerView {
	var locations []infra.Location
	var coverage infra.Coverage
	var locateErr error
	var locating conc.WaitGroup
	locating.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		locations, coverage, locateErr = gates.Locate(ctx, t, nodes)
	})
	v := readPowerView(ctx, t, nodes, within)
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
	now := *v.site
	now.Nodes = map[string]*guest.Node{}
	for _, node := range v.up {
		now.Nodes[node] = &guest.Node{Running: map[int]guest.Kind{}}
	}
	for _, g := range v.guestsWhere(v.runs) {
		if n := now.Nodes[g.Node]; n != nil {
			n.Running[g.ID] = g.Kind
		}
	}
	roles := gates.ServerRoles(t, &now, locations)
	exports := infra.FindExports(v.site, locations)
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
	v.servers.ManualLogins = infra.FindManualLogins(v.site, locations)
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

// lastGuests are the IDs of the guests that run until the run has ended, and of the servers that these need.
func (s *clusterStop) lastGuests() (last, servers []int) {
	for _, g := range s.guestsWhere(s.runs) {
		neededVote := len(s.unreachableNodes) > 0 && s.servers.Has(g.ID, infra.QDevice)
		neededByRun := neededVote || isControllerGuest(g, s.controllerIDs) || s.servers.Has(g.ID, infra.NetworkAccess, infra.SoleDNS)
		if neededByRun || slices.Contains(s.args.Last, g.ID) {
			last = append(last, g.ID)
			servers = append(servers, s.servers.NeededBy(g)...)
		}
	}
	return last, servers
}

// serverVerdicts reports the servers that cluster_start could not start, because their dependencies are circular.
// It also reports the guests whose disks need a manual login, or whose servers are unknown.
func (s *clusterStop) serverVerdicts() (all []gates.Verdict) {
	for _, g := range s.servers.Guests() {
		if s.runs(g) && s.servers.Circular(g) {
			all = append(all, gates.HarmVerdict(s.servers.Cycle(g)))
		}
	}
	for _, node := range s.up {
		for _, harm := range s.servers.WithLostLogins(infra.Outage{}, node, s.servers.RunsOn).Harms {
			all = append(all, gates.HarmVerdict(harm))
		}
	}
	for _, harm := range s.servers.WithPossibleGuestClients(infra.Outage{}, s.runs).Harms {
		all = append(all, gates.HarmVerdict(harm))
	}
	return all
}
