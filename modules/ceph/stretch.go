package ceph

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

const (
	stretchGate = "set up Ceph's stretch mode"
	// perRoom is the number of monitors and of replicas in each of the two locations, and the min_size of all pools.
	perRoom     = 2
	stretchSize = 2 * perRoom
)

type stretchBlock struct {
	Tiebreaker inventory.NodeRef `hcl:"tiebreaker" doc:"A node without OSDs at a third location." example:"cluster.lab.witness"`
}

// stretchRule is the Intent of the change that enables stretch mode: the rule that all pools get.
type stretchRule ceph.Rule

// weight is the Intent of a change that creates an OSD: its CRUSH weight, in TiB.
type weight float64

// readStretch reads the monitors' locations, and finds those that the CRUSH map and the site give to the nodes.
func (w *world) readStretch(ctx context.Context, t module.Target, kind string) error {
	w.stretch = &ceph.Stretch{Kind: kind}
	w.rooms = map[string]string{}
	maps.Copy(w.rooms, resilience.LocationsOf(t, w.Map)[kind])
	if !w.Answers {
		return nil
	}
	conn, err := t.Conn(ctx, w.From)
	if err == nil {
		w.stretch, err = ceph.ReadStretch(ctx, conn, kind)
	}
	if w.isStretched() && len(w.Map.Pools) > 0 {
		w.will.stretch = new(w.RuleOf(w.Map.Pools[0]))
	}
	return err
}

func (w *world) isStretched() bool { return w.Answers && w.Map.Stretch }

// declareStretch adds what a task with a stretch block says of the locations.
func (w *world) declareStretch(ctx context.Context, t module.Target, a initArgs) error {
	kind, declared := a.Locations()
	if w.stretch == nil {
		if err := w.readStretch(ctx, t, kind); err != nil {
			return err
		}
	}
	maps.Copy(w.rooms, declared)
	w.tiebreaker = string(a.Stretch.Tiebreaker)
	w.thirdRoom = cmp.Or(w.rooms[w.tiebreaker], "tiebreaker")
	delete(w.rooms, w.tiebreaker)
	return nil
}

// roomOf is the location for a node's monitor; "" if it is not known. A new tie-breaker inherits the location of the old one:
// the monitors crash when they lose a location that is neither the tie-breaker's nor a CRUSH bucket.
func (w *world) roomOf(host string) string {
	if host == w.tiebreaker {
		return cmp.Or(w.stretch.Locations[w.stretch.Tiebreaker], w.thirdRoom)
	}
	return w.rooms[host]
}

// inRoom counts the nodes of a list that are in a location.
func (w *world) inRoom(hosts []string, room string) int {
	return len(lists.Filter(hosts, func(host string) bool { return w.rooms[host] == room }))
}

// stretchMonitors adds the tie-breaker to the nodes with a monitor, and further nodes until each location has two.
func (w *world) stretchMonitors(with, candidates []string) []string {
	for _, host := range candidates {
		if room := w.rooms[host]; host == w.tiebreaker || room != "" && w.inRoom(with, room) < perRoom {
			with = append(with, host)
		}
	}
	return with
}

func (w *world) refuseStretch(want, fix, saw string, args ...any) {
	w.refuse("", stretchGate, fmt.Sprintf(saw, args...), want, "ceph osd tree; ceph mon dump; ceph osd pool ls detail", fix)
}

// stretchMode plans the monitors' locations, the rule and the mode itself. It follows the monitors, OSDs and hosts' locations.
func (w *world) stretchMode(kind string) []module.Change {
	rooms := slices.Collect(maps.Values(w.rooms))
	if w.Map != nil {
		for _, b := range lists.Filter(w.Map.Buckets, func(b ceph.Bucket) bool { return b.Kind == kind }) {
			rooms = append(rooms, b.Name)
		}
	}
	rooms = lists.SortedSet(rooms)
	switch {
	case kind != w.stretch.Kind:
		w.refuseStretch("the kind that stretch mode was enabled with", "correct the crush block", "stretch mode divides the cluster by %s, not by %s", w.stretch.Kind, kind)
	case w.Map.Hosts("")[w.tiebreaker]+w.will.osds[w.tiebreaker] > 0:
		w.refuseStretch("a tie-breaker without OSDs", "name another node as the tiebreaker", "the tie-breaker %s has OSDs", w.tiebreaker)
	case len(rooms) != 2 || slices.Contains(rooms, w.thirdRoom):
		w.refuseStretch("exactly two locations, and a tie-breaker that is in neither",
			"correct the crush block or the tie-breaker, and remove unused buckets with ceph osd crush remove",
			"the locations of the kind %s are %q, and the tie-breaker %s is in %q", kind, rooms, w.tiebreaker, w.thirdRoom)
	case !w.hasMonitor(w.tiebreaker):
		w.refuseStretch("a monitor on the tie-breaker", "add the node to mons and to the task's hosts", "the tie-breaker %s has no monitor", w.tiebreaker)
	case w.isStretched():
		return append(w.locateMonitors(), w.moveTiebreaker()...)
	default:
		w.checkRooms(rooms)
		return w.enableStretch(kind)
	}
	return nil
}

// checkRooms refuses unless both locations are equal, as Ceph demands, and each can serve alone.
func (w *world) checkRooms(rooms []string) {
	weights, osds := maps.Clone(w.will.weights), len(w.will.weights)
	if w.Map != nil {
		for _, o := range w.Map.OSDs {
			weights[o.Host] += o.Weight
			osds++
		}
	}
	total := map[string]float64{}
	for host, tib := range weights {
		total[w.rooms[host]] += tib
	}
	for _, room := range rooms {
		mons, hosts := w.inRoom(lists.Filter(w.nodes, w.hasMonitor), room), w.inRoom(slices.Collect(maps.Keys(weights)), room)
		if mons != perRoom || hosts < perRoom || w.countMons() != stretchSize+1 {
			w.refuseStretch("five monitors: two in each location and the tie-breaker; and at least two hosts with OSDs in each location",
				"correct mons and the crush block, declare more disks, or remove a monitor with a ceph_mon task",
				"%s has %d of the %d monitors, and %d hosts with OSDs", room, mons, w.countMons(), hosts)
		}
	}
	const rounding = 0.0001 // of an OSD's weight
	if a, b := total[rooms[0]], total[rooms[1]]; math.Abs(a-b) > rounding*float64(osds) || total[""] > 0 {
		w.refuseStretch("all OSDs in the two locations, with the same weight in each",
			"give each host with OSDs a location, and both locations the same capacity. To even out a small difference, "+
				"apply the task without its stretch block, and run ceph osd crush reweight",
			"the OSDs have %.4f TiB in %s, %.4f TiB in %s, and %.4f TiB elsewhere", a, rooms[0], b, rooms[1], total[""])
	}
}

// stretchPools returns the pools as stretch mode leaves them. It refuses those that Ceph would reject, and those that
// would silently lose replicas or their device class.
func (w *world) stretchPools(rule ceph.Rule) (after loads) {
	size, minSize := w.sizes("", poolSettings{})
	all := w.poolLoads()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		p := all[name]
		if p.size == 0 {
			continue // an earlier task destroys it
		}
		usual := p.size == size && p.minSize == minSize || p.rule.Name == rule.Name
		if !usual || p.size > stretchSize || p.rule.Erasure || p.rule.Class != "" || cmp.Or(p.rule.Root, "default") != "default" {
			w.refuseStretch(fmt.Sprintf("replicated pools on all OSDs, with the default of %d replicas and min_size %d", size, minSize),
				"move the data of an erasure coded pool to a replicated pool. For another pool, set the default size, min_size and crush_rule, "+
					"and apply the task without its stretch block first",
				"pool %s has size %d, min_size %d and the rule %s", name, p.size, p.minSize, p.rule.Name)
		}
		after = append(after, load{pool: name, rule: rule, pgs: p.pgs, size: stretchSize, minSize: perRoom})
	}
	return after
}

func (w *world) enableStretch(kind string) []module.Change {
	rule, exists := lists.Find(w.Rules, func(r ceph.Rule) bool {
		return r.Root == "default" && r.Domain == kind && r.Per == perRoom && r.Class == "" && !r.Erasure
	})
	changes := w.locateMonitors()
	if !exists {
		settings := poolSettings{CrushRule: "stretch_rule", FailureDomain: kind, PerDomain: new(perRoom)}
		rule = settings.ruleWanted(kind)
		changes = append(changes, w.rule(stretchGate, settings)...)
	}
	actor, tiebreaker := w.actor(), w.monID(w.tiebreaker)
	c := module.Change{
		ID: actor + "/ceph-stretch", Host: actor, Action: module.Update, Risk: module.RiskDisruptive, Summary: "enable Ceph's stretch mode",
		After:  map[string]any{"tie-breaker": tiebreaker, "election strategy": "connectivity", "rule of all pools": rule.Name, "size": stretchSize, "min_size": perRoom},
		Intent: forecast.Several{stretchRule(rule), w.stretchPools(rule)},
		Apply: func(ctx context.Context, t module.Target) error {
			return enterStretchMode(ctx, t, actor, "mon", "enable_stretch_mode", tiebreaker, rule.Name, kind)
		},
	}
	if !ceph.CanLeaveStretch(cmp.Or(w.local[actor].Packages["ceph-mon"], w.will.clients[actor])) {
		c.Final = "Ceph's stretch mode: only Ceph 18.2.8, 19.2.3 and later releases can leave it"
	}
	w.warn("", "stretch mode keeps four replicas in every pool, so a quarter of the raw capacity is usable, and existing data is copied. "+
		"Each write waits for both locations. Erasure coding and device classes are not available. "+
		"While a location is lost, Ceph accepts writes with a single replica, so use SSDs")
	return append(changes, w.plan([]module.Change{c})...)
}

func enterStretchMode(ctx context.Context, t module.Target, actor string, enable ...string) error {
	if err := tellMonitors(ctx, t, actor, "mon", "set", "election_strategy", "connectivity"); err != nil {
		return err
	}
	// Ceph takes the rule of later pools from an existing pool. The manager creates the first one.
	err := await(ctx, t, "all monitors and pools are available", actor, daemonTimeout, func(c *ceph.Cluster) string {
		if len(c.Map.Pools) == 0 || len(c.Status.QuorumNames) < c.Status.MonMap.NumMons {
			return "a monitor is not in the quorum, or there is no pool yet (check: ceph -s)"
		}
		return c.Status.Serving()
	})
	if err == nil {
		err = tell(ctx, t, actor, enable...)
	}
	if err != nil {
		return err
	}
	return await(ctx, t, "Ceph serves all data in stretch mode", actor, servingTimeout, func(c *ceph.Cluster) string {
		if !c.Map.Stretch {
			return "ceph osd dump does not show stretch mode"
		}
		return c.Status.Serving()
	})
}

// stretchedPool leaves the replicas of a pool to stretch mode, which also lowers min_size while a location is lost.
// It refuses settings that contradict the mode.
func (w *world) stretchedPool(name string, s poolSettings) (poolSettings, bool) {
	size, rule := stretchSize, *w.will.stretch
	p, exists := w.Map.Pool(name)
	if exists && w.isStretched() {
		size, rule = p.Size, w.RuleOf(p)
	}
	sameReplicas := *cmp.Or(s.Size, &size) == size && *cmp.Or(s.MinSize, new(perRoom)) == perRoom
	sameRule := cmp.Or(s.CrushRule, rule.Name) == rule.Name && cmp.Or(s.DeviceClass, rule.Class) == rule.Class
	if !sameReplicas || !sameRule || s.Erasure != nil {
		w.refuseStretch(fmt.Sprintf("a replicated pool with size %d, min_size 2 and the rule %s", size, rule.Name),
			"remove size, min_size, crush_rule, the rule's description and erasure_coding from the pool", "pool %s has settings that stretch mode does not allow", name)
		return s, false
	}
	s.Size, s.MinSize, s.CrushRule = nil, nil, ""
	if !exists {
		s.CrushRule = rule.Name
	}
	return s, true
}
