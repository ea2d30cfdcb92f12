package failure_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

const storages = "nfs: nas\n\tserver 192.0.2.50\n\tcontent images\n\nnfs: inner\n\tserver 192.0.2.51\n\tcontent images\n\n" +
	"pbs: backups\n\tserver 192.0.2.52\n\tcontent backup\n\nzfspool: zfs\n\tpool tank\n\nrbd: vm\n\tpool vm\n\tcontent images\n"

// cluster has one link, and nodes with 8 of 16 GiB free.
func cluster(nodes int) *failure.Cluster {
	site := &guest.Site{Storages: storage.ParseStorages([]byte(storages)), Nodes: map[string]*guest.Node{}}
	site.HA = &ha.State{Manager: &ha.Manager{}, LRMs: map[string]ha.LRM{}}
	conf := &pve.CorosyncConf{}
	for id := 1; id <= nodes; id++ {
		name := fmt.Sprint("pve", id)
		conf.Nodes = append(conf.Nodes, pve.ConfNode{Name: name, ID: id, Votes: 1, Links: map[int]string{0: name}})
		site.Nodes[name] = &guest.Node{Memory: 16 << 30, Available: 8 << 30, Interfaces: []string{"vmbr0"}, Running: map[int]guest.Kind{}}
		site.HA.LRMs[name] = ha.LRM{State: "wait_for_agent_lock"}
	}
	return &failure.Cluster{Ballot: pve.BallotOf(conf, always, true), Corosync: conf, Site: site, Roles: infra.Roles{}}
}

func always(string) bool { return true }

func withDevice(c *failure.Cluster, algorithm string, votes int) {
	c.Corosync.Device = &pve.ConfDevice{Host: "arbiter", Algorithm: algorithm, Votes: votes}
	c.Ballot = pve.BallotOf(c.Corosync, always, true)
}

// withCeph takes a letter for the room of each node. The first three nodes have the monitors.
func withCeph(c *failure.Cluster, rooms string) {
	c.Ceph = &failure.Ceph{Monitors: 3, Quorum: []string{"pve1", "pve2", "pve3"}}
	m := &c.Ceph.Map
	m.Pools = []ceph.Pool{{Name: "vm", Size: 3, MinSize: 2}}
	m.Buckets = []ceph.Bucket{{Name: "a", Kind: "room"}, {Name: "b", Kind: "room"}}
	for i, room := range strings.Split(rooms, "") {
		host := fmt.Sprint("pve", i+1)
		m.OSDs = append(m.OSDs, ceph.OSD{ID: i, Up: true, In: true, Host: host, Above: map[string]string{"room": room}})
		m.Buckets = append(m.Buckets, ceph.Bucket{Name: host, Kind: "host", Parent: room})
	}
}

// addVM adds a running VM with the next ID from 100.
func addVM(c *failure.Cluster, node, disk string, managed bool) *guest.Guest {
	s := c.Site
	g := guest.Parse(guest.VM, 100+len(s.Guests), node, "memory: 2048\nscsi0: "+disk+":vm-disk\n")
	s.Nodes[node].Running[g.ID] = g.Kind
	if managed {
		g.Managed = guest.Managed{State: "started", Service: ha.Service{State: "started"}}
		s.HA.Resources = append(s.HA.Resources, ha.Resource{SID: g.SID(), State: "started", MaxRelocate: 1})
		s.HA.LRMs[node] = ha.LRM{State: "active"}
	}
	s.Guests = append(s.Guests, g)
	return &s.Guests[len(s.Guests)-1]
}

func nodes(names ...string) failure.Loss { return failure.Loss{Nodes: names} }

// fates lists the affected guests, each with its target and its cause.
func fates(o failure.Outcome) string {
	var all []string
	for i, guests := range [][]failure.Guest{o.Restarted, o.Down, o.Hung, o.Paused} {
		for _, g := range guests {
			words := fmt.Sprintln(g.ID, []string{"on", "down", "hung", "paused"}[i], g.Target, g.Cause)
			all = append(all, strings.Join(strings.Fields(words), " "))
		}
	}
	return strings.Join(all, ", ")
}

func TestWhereHARestartsAGuest(t *testing.T) {
	affinity := func(c *failure.Cluster, kind string) {
		c.Site.HA.Rules = []ha.Rule{{Type: ha.ResourceAffinity, Affinity: kind, Resources: []string{"vm:100", "vm:101"}}}
	}
	group := func(c *failure.Cluster, allowed ha.Nodes) {
		c.Site.HA.Groups = []ha.Group{{Name: "g", Nodes: allowed, Restricted: true}}
		c.Site.HA.Resources[0].Group = "g"
	}
	replicated := func(c *failure.Cluster, targets ...string) {
		g := addVM(c, "pve1", "zfs", true)
		for _, target := range targets {
			g.Jobs = append(g.Jobs, guest.Job{Guest: 101, Target: target, Schedule: "*/15"})
		}
	}
	synced := func(c *failure.Cluster, age time.Duration, last storage.Sync) {
		replicated(c, "pve2", "pve3")
		now := time.Unix(1_800_000_000, 0)
		c.Replicas = map[string]storage.Replicas{
			"pve1": {Now: now, Syncs: map[int]map[string]storage.Sync{101: {"pve3": last}}},
			"pve2": {Now: now, Taken: map[string]time.Time{"tank/vm-disk": now}},
			"pve3": {Now: now},
		}
		if last.LastSync > 0 {
			c.Replicas["pve3"] = storage.Replicas{Now: now, Taken: map[string]time.Time{"tank/vm-disk": now.Add(-age)}}
		}
	}
	configure := func(c *failure.Cluster, option string) {
		g := guest.Parse(guest.VM, 100, "pve1", option+"\n")
		g.Managed = c.Site.Guests[0].Managed
		c.Site.Guests[0] = g
	}
	for name, test := range map[string]struct {
		want     string
		survives bool
		change   func(*failure.Cluster)
	}{
		"no HA":             {"100 on pve2, 101 down no_ha", true, func(c *failure.Cluster) { addVM(c, "pve1", "nas", false) }},
		"fewest services":   {"100 on pve3", true, func(c *failure.Cluster) { addVM(c, "pve2", "nas", true) }},
		"priority":          {"100 on pve3", true, func(c *failure.Cluster) { group(c, ha.Nodes{"pve2": 1, "pve3": 2}) }},
		"restricted":        {"100 down ha_rule", false, func(c *failure.Cluster) { group(c, ha.Nodes{"pve1": 0}) }},
		"disarmed":          {"100 down ha_disarmed", false, func(c *failure.Cluster) { c.Site.HA.Manager.Disarmed = "freeze" }},
		"replica":           {"100 on pve2, 101 on pve3", true, func(c *failure.Cluster) { replicated(c, "pve2", "pve3") }},
		"one replica":       {"100 on pve2, 101 down ha_choice", false, func(c *failure.Cluster) { replicated(c, "pve3") }},
		"no replica":        {"100 on pve2, 101 down local_resource", false, func(c *failure.Cluster) { replicated(c) }},
		"never replicated":  {"100 on pve2, 101 down ha_choice", false, func(c *failure.Cluster) { synced(c, 0, storage.Sync{}) }},
		"replication fails": {"100 on pve2, 101 on pve3", false, func(c *failure.Cluster) { synced(c, 0, storage.Sync{LastSync: 1, Failures: 2}) }},
		"replication works": {"100 on pve2, 101 on pve3", true, func(c *failure.Cluster) { synced(c, 0, storage.Sync{LastSync: 1}) }},
		"replica is old":    {"100 on pve2, 101 on pve3", false, func(c *failure.Cluster) { synced(c, time.Hour, storage.Sync{LastSync: 1}) }},
		"unknown option":    {"100 on pve2", false, func(c *failure.Cluster) { configure(c, "args: -foo") }},
		"no bridge":         {"100 down local_resource", false, func(c *failure.Cluster) { configure(c, "net0: virtio=BC:24:11:00:00:01,bridge=vmbr7") }},
		"CPU level":         {"100 down local_resource", false, func(c *failure.Cluster) { configure(c, "cpu: x86-64-v3") }},
		"host CPU": {"100 on pve2", true, func(c *failure.Cluster) {
			configure(c, "cpu: host")
			c.Site.Nodes["pve1"].Flags = map[string]bool{"avx2": true}
		}},
		"few CPUs": {"100 down ha_choice", false, func(c *failure.Cluster) {
			configure(c, "cores: 8")
			c.Site.Nodes["pve3"].CPUs = 4
		}},
		"few CPUs in a plan": {"100 on pve2", false, func(c *failure.Cluster) {
			configure(c, "cores: 8")
			c.Site.Nodes["pve3"] = &guest.Node{CPUs: 4, Memory: 16 << 30}
		}},
		"agent stopped": {"100 down ha_choice", false, func(c *failure.Cluster) {
			c.Units = map[string]map[string]pve.Unit{"pve3": {ha.UnitLRM: {}}}
		}},
		"no manager": {"100 down ha_disarmed", false, func(c *failure.Cluster) {
			c.Units = map[string]map[string]pve.Unit{"pve2": {ha.UnitCRM: {}}, "pve3": {ha.UnitCRM: {}}}
		}},
		"static scheduler": {"100 on pve3", true, func(c *failure.Cluster) {
			c.Site.Scheduler = "static"
			c.Site.Nodes["pve3"].Memory = 64 << 30
		}},
		"frozen":      {"100 down ha_disarmed", false, func(c *failure.Cluster) { c.Site.Guests[0].Managed.Service.State = "freeze" }},
		"unread node": {"100 on pve2", false, func(c *failure.Cluster) { delete(c.Site.Nodes, "pve3") }},
		"stopped resource first": {"101 on pve3", true, func(c *failure.Cluster) {
			c.Site.Guests[0].Managed = guest.Managed{State: "stopped"}
			clear(c.Site.Nodes["pve1"].Running)
			addVM(c, "pve1", "nas", true)
		}},
		"apart on the preferred nodes": {"100 down ha_rule", false, func(c *failure.Cluster) {
			addVM(c, "pve2", "nas", true)
			affinity(c, ha.Negative)
			home := ha.Rule{ID: "home", Type: ha.NodeAffinity, Nodes: ha.Nodes{"pve1": 0, "pve2": 0}, Resources: []string{"vm:100", "vm:101"}}
			c.Site.HA.Rules = append(c.Site.HA.Rules, home)
		}},
		"overcommitted":  {"100 on pve2 memory", false, func(c *failure.Cluster) { c.Site.Guests[0].Memory = 9 << 30 }},
		"too large":      {"100 down memory", false, func(c *failure.Cluster) { c.Site.Guests[0].Memory = 17 << 30 }},
		"one small node": {"100 down ha_choice", false, func(c *failure.Cluster) { c.Site.Nodes["pve2"].Memory = 1 << 30 }},
		"together": {"100 on pve2, 101 on pve2", true, func(c *failure.Cluster) {
			addVM(c, "pve1", "nas", true)
			affinity(c, ha.Positive)
		}},
		"apart": {"100 down ha_rule", false, func(c *failure.Cluster) {
			addVM(c, "pve2", "nas", true)
			affinity(c, ha.Negative)
			c.Site.HA.Manager.Maintenance = []string{"pve3"}
		}},
	} {
		c := cluster(3)
		addVM(c, "pve1", "nas", true)
		test.change(c)
		o := c.Without(nodes("pve1"))
		require.Equal(t, test.want, fates(o), name)
		require.Equal(t, test.survives, o.Survives(), name)
	}
}

func TestOnlyArmedNodesFenceThemselves(t *testing.T) {
	c := cluster(3)
	c.Site.HA.Manager.Master = "pve2"
	addVM(c, "pve1", "nas", true)
	addVM(c, "pve2", "nas", false)
	addVM(c, "pve3", "nas", false)
	link := failure.Loss{Links: []int{0}}
	require.Equal(t, "100 down quorum, 101 down quorum", fates(c.Without(link)))
	for _, n := range c.Corosync.Nodes {
		n.Links[1] = n.Name
	}
	require.Empty(t, fates(c.Without(link)))
	c.DeadLinks = map[string][]int{"pve1": {1}}
	require.Equal(t, "100 on pve2", fates(c.Without(link)))
}

func TestTheQDeviceVotesForOnePartition(t *testing.T) {
	link := failure.Loss{Links: []int{0}}
	c := cluster(2)
	withDevice(c, "ffsplit", 1)
	addVM(c, "pve1", "nas", true)
	addVM(c, "pve2", "nas", true)
	require.Equal(t, "101 on pve1", fates(c.Without(link)))
	c.Roles.Add(101, infra.QDevice)
	require.Equal(t, []string{"pve1", "pve2"}, c.Without(link).Fenced)
	require.False(t, c.Without(nodes("pve2")).Quorum)
	require.True(t, c.Without(nodes("pve1")).Quorum)

	c = cluster(4)
	withDevice(c, "ffsplit", 1)
	require.False(t, c.Without(link).Quorum)
	withDevice(c, "lms", 0)
	require.True(t, c.Without(link).Quorum)
	require.False(t, c.Without(failure.Loss{Nodes: []string{"pve1"}, QDevice: true}).Quorum)
}

func TestCopiesFollowTheCrushRule(t *testing.T) {
	c := cluster(5)
	withCeph(c, "aaabb")
	addVM(c, "pve1", "vm", true)
	require.True(t, c.Without(nodes("pve4")).Survives())
	require.Equal(t, "100 hung dependency", fates(c.Without(nodes("pve4", "pve5"))))
	c.Ceph.Map.Pools[0].Size = 4
	c.Ceph.Rules = []ceph.Rule{{Domain: "room", Per: 2}}
	require.True(t, c.Without(nodes("pve4", "pve5")).Survives())
	require.Equal(t, failure.Count{Left: 2, Needed: 2}, c.Without(nodes("pve1", "pve2", "pve3")).Copies["vm"])
	require.Equal(t, "100 down dependency", fates(c.Without(nodes("pve1", "pve2"))), "one monitor is left")
	c.Ceph.Map.OSDs[0].Up = false
	require.False(t, c.Without(nodes("pve4", "pve5")).Storage)
}

func TestALossCascadesThroughServers(t *testing.T) {
	c := cluster(3)
	c.AddServer("pve3", "storage:nas")
	c.Roles.Add(addVM(c, "pve1", "nas", true).ID, "storage:inner")
	addVM(c, "pve2", "inner", false)
	addVM(c, "pve3", "inner", true)
	require.Equal(t, "102 down dependency, 100 hung dependency, 101 hung dependency", fates(c.Without(nodes("pve3"))))
	require.Equal(t, "100 on pve2, 101 paused dependency, 102 paused dependency", fates(c.Without(nodes("pve1"))))
	c.Site.Guests[0].Volumes[0].Storage = "inner"
	require.Equal(t, []string{"inner"}, c.Without(nodes("pve1")).LostStorages, "the server needs itself to start")
	require.Empty(t, c.Without(nodes("pve2")).LostStorages)
}

func TestTheTableHasEachPartOnce(t *testing.T) {
	c := cluster(4)
	withDevice(c, "ffsplit", 1)
	withCeph(c, "aab")
	addVM(c, "pve2", "nas", true)
	c.Roles.Add(100, "storage:inner")
	c.AddExternalServers()
	c.SetLocations(map[string][]string{"room b": {"pve4"}}, map[string][]string{"site north": {"pve1", "pve2"}})
	require.Equal(t, []string{"pve3", "pve4"}, c.Locations["room b"])
	elsewhere := map[string]cty.Value{"site": cty.StringVal("south")}
	c.LocateServers(&inventory.Site{Hosts: []inventory.Host{{Name: "arbiter", Vars: elsewhere}, {Name: "nas", Vars: elsewhere}}})
	var got []string
	for _, row := range c.Table() {
		got = append(got, fmt.Sprintf("%s %v %t", row.Kind, row.Parts, row.Survived))
	}
	require.Equal(t, []string{
		"node [pve1 pve3 pve4] true", "node [pve2] true", "location [room b] true", "location [site north] false",
		"cut [room b site north] false", "link [0] false",
		"storage_server [vm:100] false", "storage_server [192.0.2.50] false", "storage_server [192.0.2.52] true", "qdevice [arbiter] true",
	}, got)
}

func TestAQDeviceIsAdvisedOnlyForAnEvenNumberOfNodes(t *testing.T) {
	for count := 2; count <= 5; count++ {
		require.Equal(t, count%2 == 0, strings.Contains(cluster(count).Ballot.Without("pve1").Remedy(), "QDevice"))
	}
}

func TestALossOfSeveralNodesCoversEachFencingOrder(t *testing.T) {
	c := cluster(5)
	addVM(c, "pve1", "nas", true)
	lost := nodes("pve1", "pve2")
	require.Equal(t, "100 on pve3", fates(c.Without(lost)))

	addVM(c, "pve2", "nas", true).Memory = 6 << 30
	o := c.Without(lost)
	require.Equal(t, "100 on, 101 on", fates(o))
	require.Equal(t, []string{"pve3", "pve4"}, o.Restarted[1].PossibleTargets)
	require.True(t, o.Survives())

	c.Site.Nodes["pve3"].Available = 4 << 30 // too little only if pve2 is fenced first
	require.Equal(t, "100 on, 101 on fencing_order", fates(c.Without(lost)))
	require.False(t, c.Without(lost).Survives())
}

// verdict says what the table says of a kind of failure, for its first part.
func verdict(c *failure.Cluster, kind failure.Kind) string {
	for _, row := range c.Table() {
		if row.Kind == kind {
			return verdictOf(row)
		}
	}
	return "no row"
}

func verdictOf(row failure.Row) string {
	switch {
	case row.Survived:
		return "survives"
	case row.Undecided:
		return "unknown"
	}
	return "fails"
}

func TestCephsOwnAnswerDecides(t *testing.T) {
	group := func(state string, acting ...int) []ceph.Group {
		return []ceph.Group{{ID: "0.0", State: state, Acting: acting}}
	}
	for name, test := range map[string]struct {
		want   string
		change func(*failure.Ceph)
	}{
		"clean":                 {"survives", func(*failure.Ceph) {}},
		"unclean, not asked":    {"unknown", func(c *failure.Ceph) { c.Unsettled = "degraded" }},
		"custom rule":           {"unknown", func(c *failure.Ceph) { c.Rules = []ceph.Rule{{Domain: "host", Custom: true}} }},
		"custom rule, asked":    {"survives", func(c *failure.Ceph) { c.Rules, c.Groups = []ceph.Rule{{Custom: true}}, group("active+clean", 0, 1, 2) }},
		"a copy is missing":     {"fails", func(c *failure.Ceph) { c.Groups = group("active+undersized+backfill_wait", 0, 1) }},
		"missing elsewhere":     {"survives", func(c *failure.Ceph) { c.Groups = group("active+undersized+backfill_wait", 1, 2) }},
		"objects are recovered": {"unknown", func(c *failure.Ceph) { c.Groups = group("active+recovering+degraded", 0, 1, 2) }},
		"no group of the pool":  {"unknown", func(c *failure.Ceph) { c.Groups = []ceph.Group{{ID: "7.0"}} }},
		"the only MDS":          {"fails", func(c *failure.Ceph) { c.Filesystems, c.MetadataServers = []ceph.Filesystem{{}}, []string{"pve1"} }},
	} {
		c := cluster(3)
		withCeph(c, "aaa")
		test.change(c.Ceph)
		require.Equal(t, test.want, verdict(c, failure.Node), name)
	}
}

func TestALinkTakesItsNetworkAlong(t *testing.T) {
	first, second := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}, []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24")}
	inside, outside := netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("192.0.2.9")
	for name, test := range map[string]struct {
		want   string
		change func(*failure.Cluster)
	}{
		"corosync alone":  {"survives", func(*failure.Cluster) {}},
		"both links":      {"fails", func(c *failure.Cluster) { c.Networks[1] = first }},
		"unknown network": {"unknown", func(c *failure.Cluster) { c.Networks = nil }},
		"Ceph":            {"fails", func(c *failure.Cluster) { c.Ceph.Networks = first }},
		"a server":        {"fails", func(c *failure.Cluster) { c.Hops["storage:nas"] = []netip.Addr{inside} }},
		"behind the gateway": {"fails", func(c *failure.Cluster) {
			node := pve.NodeState{Interfaces: []pve.Interface{{Addrs: first}}}
			c.SetHops(map[infra.Role][]netip.Addr{"storage:nas": {outside}, infra.Gateway: {inside}}, []pve.NodeState{node})
		}},
		"two paths": {"unknown", func(c *failure.Cluster) { c.Hops["storage:nas"] = []netip.Addr{inside, outside} }},
	} {
		c := cluster(3)
		withCeph(c, "aaa")
		for _, n := range c.Corosync.Nodes {
			n.Links[1] = n.Name
		}
		c.AddServer("nas", "storage:nas")
		c.Networks = map[int][]netip.Prefix{0: first, 1: second}
		c.Hops = map[infra.Role][]netip.Addr{"storage:nas": {outside}}
		test.change(c)
		require.Equal(t, test.want, verdict(c, failure.Link), name)
	}
	for hop, want := range map[netip.Addr]string{inside: "fails", outside: "survives"} {
		c := cluster(2)
		withDevice(c, "ffsplit", 1)
		c.AddServer("arbiter", infra.QDevice)
		c.Networks = map[int][]netip.Prefix{0: first}
		c.Hops = map[infra.Role][]netip.Addr{infra.QDevice: {hop}}
		require.Equal(t, want, verdict(c, failure.Link), hop)
	}
}

func TestACutBetweenLocations(t *testing.T) {
	rooms := func(count int, a, b string) *failure.Cluster {
		c := cluster(count)
		c.Locations = map[string][]string{"a": strings.Fields(a), "b": strings.Fields(b)}
		return c
	}
	require.Equal(t, "no row", verdict(cluster(3), failure.Cut))
	require.Equal(t, "unknown", verdict(rooms(5, "pve1 pve2", "pve3 pve4"), failure.Cut), "a node reaches both")

	c := rooms(4, "pve1 pve2", "pve3 pve4")
	addVM(c, "pve3", "nas", true)
	require.Equal(t, "fails", verdict(c, failure.Cut))
	withDevice(c, "ffsplit", 1)
	require.Equal(t, "survives", verdict(c, failure.Cut))
	require.Equal(t, "100 on pve1", fates(c.Without(failure.Loss{Cut: c.Locations["a"]})))

	withCeph(c, "aabb")
	c.Ceph.Map.Pools[0].Size = 4
	require.Equal(t, "unknown", verdict(c, failure.Cut), "the QDevice and the monitors may disagree")
	c.Ceph.Quorum = []string{"pve1", "pve3", "pve4"}
	require.Equal(t, "fails", verdict(c, failure.Cut))
}

func TestSpellingsOfALocationAreOneLocation(t *testing.T) {
	site := &inventory.Site{}
	for node, name := range map[string]string{"pve1": "North ", "pve2": "north", "pve3": "south", "pve4": " "} {
		site.Hosts = append(site.Hosts, inventory.Host{Name: node, Vars: map[string]cty.Value{"site": cty.StringVal(name)}})
	}
	got := failure.SitesOf(site, []string{"pve1", "pve2", "pve3", "pve4"})
	require.Equal(t, map[string]string{"pve1": "North", "pve2": "North", "pve3": "south"}, got)
}

func TestUnevenDisksAreUnknownUntilCephHasPlacedTheCopies(t *testing.T) {
	hosts, rooms := ceph.Rule{Domain: "host"}, ceph.Rule{Domain: "room", Per: 2}
	for name, test := range map[string]struct {
		rule    ceph.Rule
		size    int
		weights []float64
		want    string
	}{
		"even":                 {hosts, 3, []float64{1, 1, 1}, "survives"},
		"half the size":        {hosts, 3, []float64{2, 2, 1}, "survives"},
		"a small host":         {hosts, 3, []float64{4, 4, 1}, "unknown"},
		"a small spare host":   {hosts, 3, []float64{9, 9, 9, 1}, "survives"},
		"a large host":         {hosts, 3, []float64{20, 1, 1, 1}, "unknown"},
		"unknown sizes":        {hosts, 3, []float64{0, 0, 0}, "unknown"},
		"erasure code":         {ceph.Rule{Domain: "host", Erasure: true}, 4, []float64{2, 2, 2, 1}, "survives"},
		"even rooms":           {rooms, 4, []float64{1, 2, 2, 1}, "survives"},
		"a small room":         {rooms, 4, []float64{9, 9, 1, 1}, "unknown"},
		"uneven inside a room": {rooms, 4, []float64{9, 1, 5, 5}, "unknown"},
		"a host in no room":    {rooms, 4, []float64{1, 1, 1, 1, 2}, "unknown"},
	} {
		c := cluster(len(test.weights))
		withCeph(c, "aabb-"[:len(test.weights)])
		c.Ceph.Rules = []ceph.Rule{test.rule}
		c.Ceph.Map.Pools[0].Size = test.size
		for i, weight := range test.weights {
			osd := &c.Ceph.Map.OSDs[i]
			osd.Weight = weight
			osd.Above["room"] = strings.Trim(osd.Above["room"], "-")
		}
		require.Equal(t, "survives", verdict(c, failure.Node), name)
		c.Ceph.Unplaced = true
		require.Equal(t, test.want, verdict(c, failure.Node), name)
	}
}

func TestQuorumThatDependsOnCorosyncsOptionsIsUnknown(t *testing.T) {
	for _, test := range []struct {
		options string
		nodes   int
		down    []string
		want    string
	}{
		{"auto_tie_breaker", 2, nil, "unknown"},
		{"auto_tie_breaker", 4, nil, "survives"},
		{"auto_tie_breaker two_node", 2, nil, "unknown"}, // corosync drops two_node
		{"two_node", 2, nil, "survives"},
		{"last_man_standing", 2, nil, "fails"},
		{"last_man_standing", 4, []string{"pve4"}, "unknown"},
		{"", 4, []string{"pve4"}, "fails"},
	} {
		quorum := &pve.Section{Name: "quorum", Settings: map[string]string{}}
		for option := range strings.FieldsSeq(test.options) {
			quorum.Settings[option] = "1"
		}
		c := cluster(test.nodes)
		c.Corosync.Root = &pve.Section{Sections: []*pve.Section{quorum}}
		c.Ballot = pve.BallotOf(c.Corosync, always, true).Without(test.down...)
		require.Equal(t, test.want, verdict(c, failure.Node), test)
	}
}

func TestAHalfLostLocationOfStretchModeIsUnknown(t *testing.T) {
	for name, test := range map[string]struct {
		loss   failure.Loss
		known  bool
		change func(*failure.Ceph)
	}{
		"one node":         {nodes("pve1"), true, func(*failure.Ceph) {}},
		"the whole room":   {nodes("pve1", "pve2"), true, func(*failure.Ceph) {}},
		"its last OSD":     {nodes("pve2"), false, func(c *failure.Ceph) { c.Map.OSDs[0].Up = false }},
		"its last copy":    {nodes("pve2"), false, func(c *failure.Ceph) { c.Groups[0].Acting = []int{1, 2, 3} }},
		"its last monitor": {nodes("pve2"), false, func(c *failure.Ceph) { c.Quorum = c.Quorum[1:] }},
	} {
		c := cluster(5)
		withCeph(c, "aabb")
		c.Ceph.Monitors = 5
		c.Ceph.Quorum = []string{"pve1", "pve2", "pve3", "pve4", "pve5"}
		c.Ceph.Map.Stretch = true
		c.Ceph.Map.StretchKind = "room"
		c.Ceph.Groups = []ceph.Group{{ID: "0.0", State: "active+clean", Acting: []int{0, 1, 2, 3}}}
		test.change(c.Ceph)
		require.Equal(t, test.known, c.Without(test.loss).Survives(), name)
	}
}
