package resilience

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// readLayout reads the cluster, or the node that will create it, and applies the plan.
func readLayout(ctx context.Context, t module.Target, edits []Edit) (*Layout, error) {
	states := pve.ReadCluster(ctx, t.Cluster().Nodes, pve.Options{}, t.Conn)
	source, found := sourceOf(states, forecast.Members(t))
	if !found {
		return nil, errors.New("no node responds")
	}
	conn, err := t.Conn(ctx, source.Host)
	if err != nil {
		return nil, err
	}
	conn = members.Prefetched(ctx, conn, []transport.Command{guest.Probe(), ceph.ProbeCluster()})
	site, err := guest.Read(ctx, source.Host, conn)
	if err != nil {
		return nil, err
	}
	storage, err := readCeph(ctx, t, source.Host, conn)
	if err != nil {
		return nil, err
	}
	l := &Layout{Locations: LocationsOf(t, storage.Map), Monitors: map[string]bool{}}
	if source.Conf != nil {
		l.cluster.Corosync = source.Conf
		l.cluster.Ballot = pve.BallotOf(source.Conf, func(string) bool { return true }, true)
	} else {
		founder, _ := t.Site().Host(source.Host)
		l.AddNode(source.Host, pve.WantedFrom(founder).Votes)
	}
	l.addCeph(storage)
	l.cluster.Site = plannedSite(t, site)
	l.SetHA(site.HA)
	for _, edit := range edits {
		edit(l)
	}
	running := map[int]bool{}
	for _, g := range site.Guests {
		running[g.ID], _ = site.Runs(g)
	}
	l.settleCeph()
	l.settleGuests(states, running)
	if !forecast.Of(t).May(forecast.Rewires | forecast.AppliesSDN | forecast.Joins) { // a new member gets the VNets
		l.addInterfaces(states)
	}
	if l.expectsFailures() || l.qdevice != "" {
		err = l.findServers(ctx, t, source.Host, states)
	}
	return l, err
}

func (l *Layout) addInterfaces(states []pve.NodeState) {
	l.cluster.Interfaces = map[string][]string{}
	for _, s := range states {
		l.cluster.Interfaces[s.Host] = lists.Map(s.Interfaces, func(i pve.Interface) string { return i.Name })
	}
}

// sourceOf chooses the node whose /etc/pve is, or will be, that of the cluster.
func sourceOf(states []pve.NodeState, joining []string) (pve.NodeState, bool) {
	for _, suits := range []func(pve.NodeState) bool{
		func(s pve.NodeState) bool { return s.Conf != nil && s.Writable },
		func(s pve.NodeState) bool { return s.Conf != nil },
		func(s pve.NodeState) bool { return s.Err == nil && (len(joining) == 0 || s.Host == joining[0]) },
	} {
		if s, found := lists.Find(states, suits); found {
			return s, true
		}
	}
	return pve.NodeState{}, false
}

// readCeph turns to a monitor's node if the first node cannot ask the monitors.
func readCeph(ctx context.Context, t module.Target, node string, conn transport.Conn) (*ceph.Cluster, error) {
	c, err := ceph.ReadCluster(ctx, node, conn)
	if err != nil || c.Answers {
		return c, err
	}
	other, found := lists.Find(t.Cluster().Nodes, func(name string) bool { return name != node && len(c.Conf.DaemonsOn("mon", name)) > 0 })
	if !found {
		return c, nil
	}
	if c, err = members.Read(ctx, t, other, ceph.ReadCluster); err == nil && !c.Answers {
		err = errors.New(c.Silence)
	}
	return c, err
}

func (l *Layout) addCeph(c *ceph.Cluster) {
	for _, id := range c.Conf.Daemons("mon") {
		node, _ := lists.Find(l.nodes(), func(node string) bool { return slices.Contains(c.Conf.DaemonsOn("mon", node), id) })
		l.Monitors[cmp.Or(node, id)] = true
	}
	if c.Answers {
		weighted := lists.Filter(c.Map.OSDs, func(o ceph.OSD) bool { return o.Weight > 0 }) // the others get no data
		l.ceph.Map = ceph.OSDMap{OSDs: weighted, Buckets: c.Map.Buckets, Pools: c.Map.Pools}
		l.Unplaced = c.Status.Clean() != ""
		l.Stretch = c.Map.Stretch
		if c.Status.OSDs.Up == c.Status.OSDs.Total && c.Status.Moving() == "" { // so CRUSH finds too few places, as for very uneven hosts
			l.ceph.Unsettled = c.Status.InState("undersized")
		}
		l.ceph.Rules = slices.Clone(c.Rules)
		l.ceph.Filesystems = c.Filesystems
	}
}

// plannedSite returns the guests and storages as the earlier tasks leave them.
func plannedSite(t module.Target, now *guest.Site) *guest.Site {
	site := *now
	earlier := members.ForeseeGuests(t)
	site.Guests = lists.Filter(now.Guests, func(g guest.Guest) bool { return !earlier.Gone(g.ID) })
	site.Guests = slices.AppendSeq(site.Guests, maps.Values(earlier.Added))
	slices.SortFunc(site.Guests, func(a, b guest.Guest) int { return a.ID - b.ID })
	for i, g := range site.Guests {
		site.Guests[i].Status = cmp.Or(earlier.Status[g.ID], g.Status, "running") // a guest may run if nobody knows
	}
	for c, s := range forecast.Each[forecast.Storage](forecast.Of(t)) {
		old, _ := config.FindSection(site.Storages, s.ID)
		site.Storages = lists.Filter(site.Storages, func(other config.Section) bool { return other.ID != s.ID })
		if c.Action != module.Delete {
			planned := config.Section{ID: s.ID, Type: cmp.Or(old.Type, s.Options["type"]), Values: s.Options.Over(old.Values)}
			site.Storages = append(site.Storages, planned)
		}
	}
	return &site
}
