package infra

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// Export is a storage or share that one node gets from a node of the cluster, possibly from itself.
type Export struct {
	client string
	role   Role
	// storages are those that fail on the client without the export.
	storages []config.Section
}

// Exports are by the name of the serving node.
type Exports map[string][]Export

// addressOwners are the nodes that have each address.
type addressOwners map[netip.Addr][]string

func ownersOf(locations []Location) addressOwners {
	owners := addressOwners{}
	for _, l := range locations {
		if l.kind == ownKind && l.address.IsValid() {
			owners[l.address] = lists.AppendNew(owners[l.address], l.node)
		}
	}
	return owners
}

// serverOf is the name that the node at a storage server's location would have, or "".
// An address that several nodes have is private to each of them.
func (o addressOwners) serverOf(l Location) string {
	switch owners := o[l.address]; {
	case !l.isStorageServer():
		return ""
	case !l.address.IsValid():
		return firstLabel(storage.HostOf(l.host))
	case l.address.IsLoopback() || slices.Contains(owners, l.node):
		return l.node
	case len(owners) == 1:
		return owners[0]
	}
	return ""
}

// MayExport reports whether any storage server is located on a node. It needs no configuration.
func MayExport(node string, locations []Location) bool {
	owners := ownersOf(locations)
	return slices.ContainsFunc(locations, func(l Location) bool { return owners.serverOf(l) == node })
}

// MayExportUnseen reports whether a node's addresses are unknown, while another node uses a storage server that could
// have one of them.
func MayExportUnseen(node string, locations []Location) bool {
	isOwnAddress := func(l Location) bool { return l.node == node && l.kind == ownKind && l.address.IsValid() }
	if slices.ContainsFunc(locations, isOwnAddress) {
		return false
	}
	owners := ownersOf(locations)
	return slices.ContainsFunc(locations, func(l Location) bool {
		return l.node != node && l.isStorageServer() && len(owners[l.address]) == 0
	})
}

// FindExports returns the storages and shares whose server is a node.
func FindExports(site *guest.Site, locations []Location) Exports {
	if site.Members == nil {
		return Exports{}
	}
	owners, names := ownersOf(locations), site.Names()
	for _, member := range site.Members.Nodes { // it may not have answered
		if address, err := netip.ParseAddr(member.IP); err == nil && owners[address] == nil {
			owners[address] = []string{member.Name}
		}
	}
	found := Exports{}
	for _, l := range locations {
		server := owners.serverOf(l)
		if !slices.Contains(names, server) {
			continue
		}
		for _, role := range l.roles(site) {
			for _, client := range l.clientsOf(site, role) {
				known := slices.ContainsFunc(found[server], func(e Export) bool { return e.client == client && e.role == role })
				if !known && isInUse(site, role, client) {
					found[server] = append(found[server], Export{client: client, role: role, storages: storagesOn(site, role, client)})
				}
			}
		}
	}
	return found
}

// storagesOn are the enabled storages of a node that fail without the server of a role.
func storagesOn(site *guest.Site, role Role, node string) []config.Section {
	m, isMount := role.Mount()
	under, _ := config.FindSection(site.Storages, strings.TrimPrefix(string(role), storagePrefix))
	if under.Values["server2"] != "" { // GlusterFS continues with its other server
		return nil
	}
	return lists.Filter(site.Storages, func(c config.Section) bool {
		if isMount {
			return storage.EnabledOn(c, node) && m.holdsStorage(c)
		}
		return storage.EnabledOn(c, node) && restsOn(c, under)
	})
}

// RolesOf are what other nodes get from a node.
func (e Exports) RolesOf(node string) (roles []Role) {
	for _, export := range e[node] {
		if export.client != node {
			roles = append(roles, export.role)
		}
	}
	return lists.SortedSet(roles)
}

// ServedBy names the roles of a node for people; "" if it has none.
func (e Exports) ServedBy(node string) string { return describe(e.RolesOf(node)) }

// Restore adds a recorded role of a node.
func (e Exports) Restore(site *guest.Site, server string, role Role) {
	clients := site.Names()
	if m, isMount := role.Mount(); isMount {
		clients = []string{m.Node}
	}
	for _, client := range clients {
		e[server] = append(e[server], Export{client: client, role: role, storages: storagesOn(site, role, client)})
	}
}

// FindHosts returns the roles of the storage servers that are not guests: nodes by their names, and external machines by
// their addresses. A machine that storage.cfg refers to by a name has that name.
func FindHosts(site *guest.Site, locations []Location) map[string][]Role {
	hosts := map[string][]Role{}
	var inCluster []Role
	exports := FindExports(site, locations)
	for node, all := range exports {
		inCluster = lists.AppendNew(inCluster, lists.Map(all, func(e Export) Role { return e.role })...)
		if roles := exports.RolesOf(node); len(roles) > 0 {
			hosts[node] = roles
		}
	}
	direct := lists.Filter(locations, Location.isStorageServer)
	for _, roles := range Find(site, direct, false) {
		inCluster = append(inCluster, roles...)
	}
	names := map[netip.Addr]string{}
	for _, l := range direct {
		if l.kind == serverKind && l.address.IsValid() {
			names[l.address] = max(names[l.address], storage.HostOf(l.host))
		}
	}
	for _, l := range direct {
		name := storage.HostOf(l.host)
		if l.address.IsValid() {
			name = cmp.Or(names[l.address], l.address.String())
		}
		for _, role := range l.roles(site) {
			if !slices.Contains(inCluster, role) && isInUse(site, role, l.node) {
				hosts[name] = lists.AppendNew(hosts[name], role)
			}
		}
	}
	for _, roles := range hosts {
		slices.Sort(roles)
	}
	return hosts
}

func isInUse(site *guest.Site, role Role, node string) bool {
	_, isMount := role.Mount()
	return isMount || len(storagesOn(site, role, node)) > 0
}

// ServesBackups reports whether another node may be writing a backup to a node.
func (e Exports) ServesBackups(node string) bool {
	return slices.ContainsFunc(e[node], func(export Export) bool {
		return export.client != node && slices.ContainsFunc(export.storages, takesBackups)
	})
}

func takesBackups(c config.Section) bool { return !storage.Rejects(c, "backup") }

// NeedsNode reports whether a guest that runs on one node has a disk or bind mount that the node server serves.
func (s Servers) NeedsNode(client guest.Guest, runsOn, server string) bool {
	return slices.ContainsFunc(s.Exports[server], func(e Export) bool {
		if e.client != runsOn {
			return false
		}
		if m, isMount := e.role.Mount(); isMount {
			return s.usesMount(client, m, false)
		}
		return len(usedAmong(e.storages, client, false)) > 0
	})
}

// RunsOn is the node of a guest, or "" if the guest is known to be stopped.
func (s Servers) RunsOn(g guest.Guest) string {
	if !mayRun(s.site, g) {
		return ""
	}
	return g.Node
}

// RunningOn lists the guests that may be running on a node.
func (s Servers) RunningOn(node string) []guest.Guest {
	return lists.Filter(s.site.Guests, func(g guest.Guest) bool { return s.RunsOn(g) == node })
}

// WithNodeDown adds to an outage what is lost with the exports of a node. runsOn says where each guest runs by then,
// or "". A guest that stays on the node goes down with it, and so is not harmed.
func (s Servers) WithNodeDown(o Outage, node string, runsOn func(guest.Guest) string) Outage {
	if len(s.Exports[node]) == 0 {
		return o
	}
	o.Backups = o.Backups || s.ServesBackups(node)
	clients := lists.Filter(s.site.Guests, func(g guest.Guest) bool {
		at := runsOn(g)
		return at != node && s.NeedsNode(g, at, node)
	})
	if len(clients) == 0 {
		return o
	}
	problem := checks.Problem{Check: Check, Node: node, Subject: "clients"}
	o.Harms = append(slices.Clip(o.Harms), Harm{Node: node, Clients: clients, Problem: problem, Diagnosis: module.Diagnosis{
		Saw: fmt.Sprintf("%s serves %s, and would go down while its clients are running: %s",
			node, s.ServedBy(node), strings.Join(lists.Map(clients, guest.Guest.String), ", ")),
		Want: "clients that stop before their server", Look: "cat /etc/pve/storage.cfg /proc/mounts",
		Fix: "move the clients' data to a storage that " + node + " does not serve. Alternatively, run the clients on " + node +
			" with the guest policy \"shutdown\", or shut them down yourself",
	}})
	return o
}

// ClientNodes are the nodes that use any storage server.
func ClientNodes(locations []Location) (nodes []string) {
	for _, l := range lists.Filter(locations, Location.isStorageServer) {
		nodes = lists.AppendNew(nodes, l.node)
	}
	return nodes
}
