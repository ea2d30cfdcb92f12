package upgrade

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
)

// Suppose that VM 100 provides the NFS storage on which other guests have their disks. When the whole cluster is shut down,
// VM 100 must stop last, and later start first. Such a guest or node is a server, and what it provides is its role. Other roles
// are DNS and the QDevice's vote.
//
// To find the servers, each node is asked at which addresses it reaches these services (infra.Location). That works only while
// the servers run, so the stop saves their roles in its shutdown record, for the start.

// readPowerViewWithServers reads the cluster's state and locates its servers, in parallel. v.up lists the reachable nodes.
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
	for _, node := range v.unreachableNodes { // Do not report these nodes a second time, for their missing answers.
		delete(coverage, node)
	}
	v.servers.Coverage = coverage
	return v
}

// orderServers sets v.servers, and makes the servers start before the guests that depend on them.
func (v *powerView) orderServers(t module.Target, locations []infra.Location) {
	// Begin with the servers that are detected now, or that the user has declared.
	rolesOfGuests := gates.ServerRoles(t, v.siteWithCurrentProcesses(), locations)
	rolesOfNodes := infra.FindExports(v.site, locations)

	// Add the servers that a stop has saved (serverRoleEntries).
	for _, entry := range v.record.Pending(power.Serves) {
		server, role, _ := strings.Cut(entry, "=") // the server is a guest's ID or a node's name
		if id, err := strconv.Atoi(server); err == nil {
			rolesOfGuests.Add(id, infra.Role(role))
		} else if slices.Contains(v.up, server) {
			rolesOfNodes.Restore(v.site, server, infra.Role(role))
		}
	}
	v.servers = infra.New(v.site, rolesOfGuests)
	v.servers.Exports = rolesOfNodes
	v.servers.ManualLogins = infra.FindManualLogins(v.site, locations) // remote disks, such as iSCSI, that a boot does not reconnect
	v.servers.AdjustStartOrder()
}

// siteWithCurrentProcesses returns a copy of v.site that shows which guests have a process now. The status that the cluster
// itself reports is some seconds old.
func (v *powerView) siteWithCurrentProcesses() *guest.Site {
	site := *v.site
	site.Nodes = map[string]*guest.Node{}
	for _, node := range v.up {
		site.Nodes[node] = &guest.Node{Running: map[int]guest.Kind{}}
	}
	for _, g := range v.guestsWhere(v.runs) {
		if n := site.Nodes[g.Node]; n != nil {
			n.Running[g.ID] = g.Kind
		}
	}
	return &site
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

// lastGuests returns the IDs of the guests that stay up until pxrun has finished, because the run needs them or the user has
// listed them. servers are the guests on which those depend in turn.
func (s *clusterStop) lastGuests() (last, servers []int) {
	for _, g := range s.guestsWhere(s.runs) {
		neededVote := len(s.unreachableNodes) > 0 && s.servers.Has(g.ID, infra.QDevice)
		connectsPxrun := s.servers.Has(g.ID, infra.NetworkAccess, infra.SoleDNS)
		neededByRun := neededVote || infra.IsController(g, s.controllerIDs) || connectsPxrun
		if neededByRun || slices.Contains(s.args.Last, g.ID) {
			last = append(last, g.ID)
			servers = append(servers, s.servers.NeededBy(g)...)
		}
	}
	return last, servers
}

// serverVerdicts reports three kinds of guests that might not come back after the stop. Package infra calls each such problem
// a harm, and collects harms in an Outage.
func (s *clusterStop) serverVerdicts() (all []gates.Verdict) {
	// 1. Servers whose dependencies are circular.
	for _, g := range s.servers.Guests() {
		if s.runs(g) && s.servers.Circular(g) {
			all = append(all, gates.HarmVerdict(s.servers.Cycle(g)))
		}
	}
	// 2. Guests with a disk on an iSCSI or NVMe target to which their node does not log in at boot.
	for _, node := range s.up {
		lostLogins := s.servers.WithLostLogins(infra.Outage{}, node, s.servers.RunsOn)
		all = append(all, lists.Map(lostLogins.Harms, gates.HarmVerdict)...)
	}
	// 3. Guests with a disk whose server could not be located, and may be another guest.
	unlocated := s.servers.WithPossibleGuestClients(infra.Outage{}, s.runs)
	return append(all, lists.Map(unlocated.Harms, gates.HarmVerdict)...)
}
