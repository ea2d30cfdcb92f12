package failure

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// model is a cluster with the indexes that all its predictions share.
type model struct {
	Cluster
	nodes     []string
	running   []*guest.Guest
	ha        *ha.State
	failover  rolling.Failover
	index     *guest.Index
	providers []provider
	// inactive has the storages that already do not work, by node.
	inactive map[string][]provider
}

// provider is something that guests or the cluster depend on. One of guest, host and pools is set.
type provider struct {
	name  string
	guest *guest.Guest
	host  string
	pools []string
	// cephFS says that the pools also need a metadata server.
	cephFS bool
	// storage is the ID of a storage that has no single known machine: one on Ceph, or on an array.
	storage string

	roles    []infra.Role
	storages []string
	// toRun and toStart have the IDs of its clients.
	toRun, toStart map[int]bool
}

func newModel(c Cluster) *model {
	m := &model{Cluster: c, ha: &ha.State{}, inactive: map[string][]provider{}}
	m.nodes = lists.Map(c.Ballot.Nodes, func(v pve.Voter) string { return v.Name })
	slices.Sort(m.nodes)
	if m.Site == nil {
		m.Site = &guest.Site{}
	}
	if m.Site.HA != nil {
		m.ha = m.Site.HA
	}
	site := *m.Site // with the members of the ballot, which a plan may have changed
	site.Members = &pve.Members{Cluster: &pve.MemberCluster{}}
	for _, v := range c.Ballot.Nodes {
		site.Members.Nodes = append(site.Members.Nodes, pve.Member{Name: v.Name, Online: v.Online})
	}
	m.failover = rolling.NewFailover(&site)
	m.index = site.Index()
	online := onlineNodes(c.Ballot)
	for i := range m.Site.Guests {
		g := &m.Site.Guests[i]
		runs, known := m.Site.Runs(*g)
		mayRun := (runs || !known) && !g.Template
		if !mayRun || !slices.Contains(online, g.Node) {
			continue
		}
		m.running = append(m.running, g)
	}
	m.addProviders()
	return m
}

func (m *model) addProviders() {
	for _, g := range m.running {
		if roles := m.Roles[g.ID]; len(roles) > 0 {
			m.addProvider(provider{name: g.String(), guest: g, roles: roles})
		}
	}
	for _, s := range m.Servers {
		m.addProvider(provider{name: s.Name, host: s.Name, storage: s.Storage, roles: s.Roles})
	}
	for _, s := range m.Site.Storages {
		if pools := m.Ceph.poolsOf(s); len(pools) > 0 {
			m.addProvider(provider{
				name: "storage " + s.ID, storage: s.ID, pools: pools, cephFS: s.Type == "cephfs", roles: []infra.Role{storageRole(s.ID)},
			})
		}
	}
	for node, findings := range m.Inactive {
		for _, f := range findings {
			place := f.Problem().Subject // the ID of a storage, or the path of a share
			roles := []infra.Role{storageRole(place), infra.Role("mount:" + node + ":" + place)}
			p := m.withClients(provider{name: "storage " + place, roles: roles})
			if f.Severity != pve.Critical { // it is not known to have failed under running guests
				clear(p.toRun)
			}
			m.inactive[node] = append(m.inactive[node], p)
		}
	}
}

func (m *model) addProvider(p provider) { m.providers = append(m.providers, m.withClients(p)) }

// withClients completes a provider with the storages and the guests that need it.
func (m *model) withClients(p provider) provider {
	const id = 0 // no guest has this ID
	server := infra.New(m.Site, infra.Roles{id: p.roles})
	for _, node := range m.nodes {
		p.storages = lists.AppendNew(p.storages, server.Storages(id, node)...)
	}
	p.toRun = map[int]bool{}
	p.toStart = map[int]bool{}
	for _, g := range m.running {
		if server.NeedsToStart(*g, id) {
			p.toStart[g.ID] = true
			p.toRun[g.ID] = server.NeedsToRun(*g, id)
		}
	}
	return p
}

// hasDisksOn reports whether any guest has a disk on a storage.
func (c Cluster) hasDisksOn(id string) bool {
	isDisk := func(v guest.Volume) bool { return v.Storage == id && !v.CDROM }
	return slices.ContainsFunc(c.Site.Guests, func(g guest.Guest) bool { return slices.ContainsFunc(g.Volumes, isDisk) })
}

func storageRole(id string) infra.Role { return infra.Role("storage:" + id) }

func onlineNodes(b pve.Ballot) (names []string) {
	for _, v := range b.Nodes {
		if v.Online {
			names = append(names, v.Name)
		}
	}
	slices.Sort(names)
	return names
}
