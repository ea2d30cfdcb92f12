package failure

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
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
}

// MonitorsWithout is the step of the prediction that counts the monitors.
func (c *Ceph) MonitorsWithout(nodes []string) Count {
	count := Count{Needed: min(pve.Quorum(c.Monitors), c.Monitors)}
	for _, node := range c.Quorum {
		if !slices.Contains(nodes, node) {
			count.Left++
		}
	}
	return count
}

// copiesWithout counts the copies of the placement group that loses the most, before Ceph has rebuilt any.
func (c *Ceph) copiesWithout(pool ceph.Pool, nodes []string) Count {
	rule := (&ceph.Cluster{Rules: c.Rules}).RuleOf(pool)
	root, rooted := c.Map.Bucket(rule.Root)
	if rooted && rule.Domain == "host" && rule.Per > 0 { // a stretch rule that takes each location by name
		rule.Domain = root.Kind
		rooted = false
	}
	eligible := func(o ceph.OSD) bool { return !rooted || o.Above[root.Kind] == root.Name }
	placed := min(pool.Size, c.Map.Places(rule, eligible))
	lost := c.Map.Places(rule, func(o ceph.OSD) bool {
		return eligible(o) && (!o.Up || slices.Contains(nodes, cmp.Or(o.NodeName, o.Host)))
	})
	return Count{Left: max(placed-lost, 0), Needed: pool.MinSize}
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
	p.Monitors = p.Ceph.MonitorsWithout(p.loss.Nodes)
	if !p.Monitors.Holds() {
		p.Storage = false
		p.addReason(fmt.Sprintf("%d of %d Ceph monitors left, %d needed", p.Monitors.Left, p.Ceph.Monitors, p.Monitors.Needed))
	}
	p.Copies = map[string]Count{}
	for _, pool := range p.Ceph.Map.Pools {
		copies := p.Ceph.copiesWithout(pool, p.loss.Nodes)
		p.Copies[pool.Name] = copies
		if !copies.Holds() && pool.Name != managerPool {
			p.Storage = false
			p.addReason(fmt.Sprintf("pool %s: %d of %d copies left, %d needed", pool.Name, copies.Left, pool.Size, copies.Needed))
		}
	}
	if len(p.Ceph.Filesystems) > 0 && p.lacksMetadataServer() {
		p.addReason("no CephFS metadata server is left")
	}
}

func (p *prediction) lacksMetadataServer() bool {
	remaining := onlineNodes(p.Ballot.Without(p.loss.Nodes...))
	servers := p.Ceph.MetadataServers
	return len(servers) > 0 && !slices.ContainsFunc(servers, func(node string) bool { return slices.Contains(remaining, node) })
}

func (p *prediction) cephStops(s provider) bool {
	blocked := slices.ContainsFunc(s.pools, func(pool string) bool { return !p.Copies[pool].Holds() })
	return blocked || !p.Monitors.Holds() || (s.cephFS && p.lacksMetadataServer())
}
