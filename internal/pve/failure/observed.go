package failure

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// BallotOf counts the votes as the quorate members see them. The QDevice counts only if it votes on all of them.
func BallotOf(members []pve.NodeState, online func(node string) bool) pve.Ballot {
	conf := pve.NewestConf(members)
	if conf == nil {
		return pve.Ballot{}
	}
	device := conf.Device != nil && slices.ContainsFunc(members, func(s pve.NodeState) bool { return s.Quorum != nil })
	for _, s := range pve.Witnesses(members) {
		if s.Quorum == nil {
			continue
		}
		device = device && s.Quorum.Device != nil
		for _, m := range s.Quorum.Members {
			device = device && m.Casting()
		}
	}
	return pve.BallotOf(conf, online, device)
}

// Observed describes a running cluster. own is nil without Ceph. The caller adds the servers and the locations.
func Observed(members []pve.NodeState, site *guest.Site, own *ceph.Cluster) Cluster {
	c := Cluster{Ballot: BallotOf(members, site.Online), Corosync: pve.NewestConf(members), Site: site, DeadLinks: map[string][]int{}}
	if c.Corosync == nil {
		c.Ballot.Nodes = lists.Map(site.Names(), func(name string) pve.Voter { return pve.Voter{Name: name, Votes: 1, Online: true} })
	} else {
		c.Networks = linkNetworks(c.Corosync, members)
		for _, dead := range pve.DeadLinks(c.Corosync, pve.Witnesses(members)) {
			node := NodeName(members, dead.Node)
			c.DeadLinks[node] = append(c.DeadLinks[node], dead.Link)
		}
		if why := SlowMembership(c.Corosync); why != "" && site.HA != nil && len(site.HA.Resources) > 0 {
			c.doubtFailover(OfQuorum, why)
		}
	}
	c.Units = map[string]map[string]pve.Unit{}
	for _, s := range members {
		c.Units[s.Hostname] = map[string]pve.Unit{}
		maps.Copy(c.Units[s.Hostname], s.Units) // AddFindings changes the copy
	}
	if own != nil {
		c.Ceph = &Ceph{Monitors: own.Status.MonMap.NumMons, Map: *own.Map, Rules: own.Rules, Filesystems: own.Filesystems}
		c.Ceph.Unsettled = own.Status.Clean()
		c.addCephFlags(ceph.MaintenanceFlags(own.Status, own.Map, nil))
		if own.Conf != nil {
			c.Ceph.Networks = ceph.Networks(own.Conf.PublicNetwork + "," + own.Conf.ClusterNetwork)
		}
		c.Ceph.Quorum = lists.Map(own.Status.QuorumNames, func(id string) string { return nodeOfDaemon(own.Conf, "mon", id, site) })
		c.Ceph.MetadataServers = lists.Map(own.Conf.Daemons("mds"), func(id string) string { return nodeOfDaemon(own.Conf, "mds", id, site) })
	}
	return c
}

// NodeName translates the inventory's name of a node into its name in the cluster.
func NodeName(members []pve.NodeState, host string) string {
	return cmp.Or(lists.First(members, func(s pve.NodeState) bool { return s.Host == host }).Hostname, host)
}

// nodeOfDaemon finds the node of a Ceph daemon, whose ID need not be the node's name.
func nodeOfDaemon(conf *ceph.Conf, kind, id string, site *guest.Site) string {
	host, address := conf.Place(kind, id)
	for _, name := range site.Names() {
		if n := site.Nodes[name]; n != nil && slices.Contains(n.Addrs, address) {
			return name
		}
	}
	return cmp.Or(host, id)
}

// AddExternalServers adds the server of each storage that no known guest or node provides.
func (c *Cluster) AddExternalServers() {
	var known []infra.Role
	for _, roles := range c.Roles {
		known = append(known, roles...)
	}
	for _, s := range c.Servers {
		known = append(known, s.Roles...)
	}
	for _, s := range c.Site.Storages {
		host := cmp.Or(s.Values["server"], s.Values["portal"])
		if monitors := s.Values["monhost"]; monitors != "" {
			host = "Ceph at " + strings.NewReplacer(",", " ", ";", " ").Replace(monitors)
		}
		if role := storageRole(s.ID); host != "" && !s.Is("disable") && !slices.Contains(known, role) {
			c.AddServer(host, role)
		}
	}
	if c.Corosync != nil && c.Corosync.Device != nil && !slices.Contains(known, infra.QDevice) {
		c.AddServer(c.Corosync.Device.Host, infra.QDevice)
	}
	c.addArrays()
}

// addArrays adds a server for each shared storage with guests' disks that still has no provider.
func (c *Cluster) addArrays() {
	providers := newModel(*c).providers
	for _, s := range c.Site.Storages {
		provided := slices.ContainsFunc(providers, func(p provider) bool { return slices.Contains(p.storages, s.ID) })
		if provided || storage.NodeLocal(s) || !c.hasDisksOn(s.ID) {
			continue
		}
		c.Servers = append(c.Servers, Server{Name: "storage " + s.ID, Storage: s.ID, Roles: []infra.Role{storageRole(s.ID)}})
		if s.Type == "drbd" {
			c.doubtFailover(OfStorage, "pxrun cannot see which nodes have the copies of storage "+s.ID)
		}
	}
}

// AddServer gives a node or an external machine further roles.
func (c *Cluster) AddServer(name string, roles ...infra.Role) {
	i := slices.IndexFunc(c.Servers, func(s Server) bool { return s.Name == name })
	if i < 0 {
		i = len(c.Servers)
		c.Servers = append(c.Servers, Server{Name: name})
	}
	c.Servers[i].Roles = lists.AppendNew(c.Servers[i].Roles, roles...)
}
