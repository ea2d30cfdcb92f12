package failure

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Ceph is the cluster's own Ceph.
type Ceph struct {
	// Monitors is the number of all monitors. Quorum has the node of each monitor that works.
	Monitors int
	Quorum   []string
	// MetadataServers are nodes too. The list is empty if they are unknown.
	MetadataServers []string
	// Map needs Pools, and OSDs with Up, In, Host and Above.
	Map         ceph.OSDMap
	Rules       []ceph.Rule
	Filesystems []ceph.Filesystem
	// Networks are the public and the cluster networks.
	Networks []netip.Prefix
	// Groups are Ceph's own answer to where the copies are. Without them the rules decide, and Unsettled says why copies may be missing.
	Groups    []ceph.Group
	Unsettled string
	// Unplaced says that Ceph has yet to place the copies, so the OSDs' weights matter.
	Unplaced bool
}

// copiesWithout counts the copies of the placement group that loses the most, before Ceph has rebuilt any.
// If doubt is set, there may be fewer.
func (c *Ceph) copiesWithout(pool ceph.Pool, nodes []string) (left int, doubt string) {
	lost := func(o ceph.OSD) bool { return !o.Up || slices.Contains(nodes, o.Node()) }
	rule := (&ceph.Cluster{Rules: c.Rules}).RuleOf(pool)
	switch {
	case c.Groups != nil:
		return c.actingCopies(pool, lost)
	case rule.Custom && !slices.ContainsFunc(c.Map.OSDs, lost):
		return pool.Size, c.Unsettled
	case rule.Custom:
		return pool.Size, "pool " + pool.Name + " has the custom CRUSH rule " + rule.Name
	}
	root, rooted := c.Map.Bucket(rule.Root)
	eligible := func(o ceph.OSD) bool { return !rooted || o.Above[root.Kind] == root.Name }
	placed := min(pool.Size, c.Map.Places(rule, eligible))
	left = max(placed-c.Map.Places(rule, func(o ceph.OSD) bool { return eligible(o) && lost(o) }), 0)
	if c.Unplaced && placed > 0 && !placesAll(rule, pool.Size, lists.Filter(c.Map.OSDs, eligible)) {
		return left, "CRUSH may not place all copies of pool " + pool.Name + ", because the disks are not spread evenly over its failure domains"
	}
	return left, c.Unsettled
}

// placesAll reports whether CRUSH can be trusted to find the places that a rule has (ADR 136).
func placesAll(rule ceph.Rule, size int, osds []ceph.OSD) bool {
	osds = lists.Filter(osds, func(o ceph.OSD) bool { return rule.Class == "" || o.Class == rule.Class })
	limit := 0.81
	if rule.Erasure {
		limit = 0.901
	}
	domains := map[string][]ceph.OSD{}
	for _, o := range osds {
		domain := o.Bucket(rule.Domain)
		domains[domain] = append(domains[domain], o)
	}
	for domain, peers := range domains {
		if domain == "" || takenShare(peers, "host", max(rule.Per, 1)) > limit {
			return false
		}
	}
	return takenShare(osds, rule.Domain, size) <= limit
}

// takenShare is the largest share of the weight that is taken when CRUSH draws a bucket for the last copy.
func takenShare(osds []ceph.OSD, kind string, copies int) float64 {
	weights := map[string]float64{}
	var total, taken float64
	for _, o := range osds {
		weights[o.Bucket(kind)] += o.Weight
		total += o.Weight
	}
	for _, weight := range slices.Sorted(maps.Values(weights))[max(len(weights)-copies, 0)+1:] {
		taken += weight
	}
	return taken / total
}

func (c *Ceph) actingCopies(pool ceph.Pool, lost func(ceph.OSD) bool) (left int, doubt string) {
	remains := map[int]bool{}
	locationOf := map[int]string{} // of the remaining OSDs, in stretch mode
	var locations []string
	for _, o := range c.Map.OSDs {
		remains[o.ID] = !lost(o)
		if remains[o.ID] && c.Map.Stretch {
			locationOf[o.ID] = o.Above[c.Map.StretchKind]
			locations = lists.AppendNew(locations, locationOf[o.ID])
		}
	}
	prefix := strconv.Itoa(pool.ID) + "."
	groups := lists.Filter(c.Groups, func(g ceph.Group) bool { return strings.HasPrefix(g.ID, prefix) })
	if len(groups) == 0 {
		doubt = "Ceph lists no placement group of pool " + pool.Name
	}
	left = pool.Size
	for _, g := range groups {
		copies := len(lists.Filter(g.Acting, func(id int) bool { return remains[id] }))
		left = min(left, copies)
		for _, location := range locations {
			if !slices.ContainsFunc(g.Acting, func(id int) bool { return locationOf[id] == location }) {
				doubt = "Ceph's stretch mode may block writes, because part of pool " + pool.Name + " keeps no copy in " + location
			}
		}
		// During a recovery, an acting OSD may lack objects.
		recovers := strings.Contains(g.State, "recover") && copies < len(g.Acting)
		if recovers || !strings.Contains(g.State, "active") || strings.Contains(g.State, "stale") {
			doubt = "pool " + pool.Name + " has placement groups that are " + g.State
		}
	}
	return left, doubt
}

// poolsOf returns the pools of a storage, if it is on this Ceph.
func (c *Ceph) poolsOf(s config.Section) []string {
	if c == nil || s.Values["monhost"] != "" {
		return nil
	}
	switch s.Type {
	case "rbd":
		return append(s.List("data-pool"), cmp.Or(s.Values["pool"], "rbd"))
	case "cephfs":
		fs, _ := lists.Find(c.Filesystems, func(f ceph.Filesystem) bool { return f.Name == cmp.Or(s.Values["fs-name"], f.Name) })
		return fs.Pools()
	}
	return nil
}

// managerPool holds only the manager's own data, so no guest waits for it.
const managerPool = ".mgr"

// countCeph ignores fenced nodes: they boot again, and their daemons need no corosync quorum.
func (p *prediction) countCeph() {
	p.Storage = len(onlineNodes(p.Ballot.Without(p.loss.Nodes...))) > 0
	if p.Ceph == nil {
		return
	}
	if p.loss.CephNetwork {
		p.Storage = false
		p.addReason("Ceph uses the same network")
	}
	p.Monitors.Left, p.Monitors.Needed = ceph.MonitorsWithout(p.Ceph.Monitors, p.Ceph.Quorum, p.gone)
	if !p.Monitors.Holds() {
		p.Storage = false
		p.addReason(fmt.Sprintf("%d of %d Ceph monitors left, %d needed", p.Monitors.Left, p.Ceph.Monitors, p.Monitors.Needed))
	}
	p.Copies = map[string]Count{}
	for _, pool := range p.Ceph.Map.Pools {
		left, doubt := p.Ceph.copiesWithout(pool, p.gone)
		if slices.Contains(p.loss.Pools, pool.Name) {
			left = max(left-1, 0)
		}
		copies := Count{Left: left, Needed: pool.MinSize}
		p.Copies[pool.Name] = copies
		if doubt != "" && pool.Name != managerPool {
			p.addDoubt(OfStorage, doubt)
		}
		if !copies.Holds() && pool.Name != managerPool {
			p.Storage = false
			p.addReason(fmt.Sprintf("pool %s: %d of %d copies left, %d needed", pool.Name, copies.Left, pool.Size, copies.Needed))
		}
	}
	if len(p.Ceph.Filesystems) > 0 && p.lacksMetadataServer() {
		p.Storage = false
		p.addReason("no CephFS metadata server is left")
	}
	if location := p.Ceph.halfLostLocation(p.gone); location != "" {
		p.addDoubt(OfStorage, "Ceph's stretch mode may block writes, because "+location+" keeps only monitors or only OSDs")
	}
}

// halfLostLocation names a location of stretch mode that keeps monitors without OSDs, or the reverse.
// Ceph continues with one location only after all daemons of the other are down.
func (c *Ceph) halfLostLocation(gone []string) string {
	if !c.Map.Stretch {
		return ""
	}
	hasOSD, hasMonitor := map[string]bool{}, map[string]bool{}
	for _, o := range c.Map.OSDs {
		location := o.Above[c.Map.StretchKind]
		hasOSD[location] = hasOSD[location] || o.Up && !slices.Contains(gone, o.Node())
	}
	for _, node := range c.Quorum {
		if !slices.Contains(gone, node) {
			hasMonitor[c.Map.Under(node, c.Map.StretchKind)] = true
		}
	}
	return lists.First(slices.Sorted(maps.Keys(hasOSD)), func(location string) bool { return hasOSD[location] != hasMonitor[location] })
}

func (p *prediction) lacksMetadataServer() bool {
	remaining := onlineNodes(p.Ballot.Without(p.gone...))
	servers := p.Ceph.MetadataServers
	return len(servers) > 0 && !lists.Overlap(servers, remaining)
}

func (p *prediction) cephStops(s provider) bool {
	blocked := slices.ContainsFunc(s.pools, func(pool string) bool { return !p.Copies[pool].Holds() })
	return blocked || p.loss.CephNetwork || !p.Monitors.Holds() || (s.cephFS && p.lacksMetadataServer())
}
