package failures_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lab"
)

// cluster describes a drawn cluster. Every failure gets a new lab that is built from the description.
type cluster struct {
	random *rand.Rand
	pve    string
	nodes  []node
	links  int
	master string // the node of the HA manager

	qdevice  bool
	nfsHost  string // "nas", a node, or empty
	monitors []string
	poolSize int
	// stretched says that the pool keeps two copies in each location, instead of one on each host.
	stretched bool

	guests []tenant
	rules  string // rules.cfg, or groups.cfg in Proxmox VE 8

	// sites has the variable "site" of nodes and servers, and undeclared the servers that the site's file omits.
	sites      map[string]string
	undeclared []string
	// damage causes the fault that the cluster already has.
	damage func(*testing.T, *lab.Lab)
}

type node struct {
	name, location   string
	votes, memoryGiB int
	osd              bool
}

// tenant is a guest of a drawn cluster.
type tenant struct {
	id, memoryGiB       int
	kind, node, storage string
	ha, stopped         bool
	maxRelocate         int
	group               string
	replicas            []string
	// system is the server that runs in the guest, if any.
	system string
}

func (g tenant) sid() string { return fmt.Sprint(g.kind, ":", g.id) }

const (
	pve8 = "8.4.1"
	pve9 = "9.1.8"
)

func (c *cluster) chance(percent int) bool { return c.random.IntN(100) < percent }

func pick[T any](c *cluster, all ...T) T { return all[c.random.IntN(len(all))] }

// pickNodes draws up to count nodes other than the excluded one.
func (c *cluster) pickNodes(count int, excluded string) (names []string) {
	for _, i := range c.random.Perm(len(c.nodes)) {
		if name := c.nodes[i].name; name != excluded && len(names) < count {
			names = append(names, name)
		}
	}
	return names
}

func drawCluster(seed uint64) *cluster {
	c := &cluster{random: rand.New(rand.NewPCG(seed, 0))}
	c.pve = pick(c, pve8, pve9, pve9)
	c.links = pick(c, 1, 2)
	c.drawNodes(2 + int(seed%5))
	if len(c.nodes) > 2 && c.chance(60) {
		c.drawCeph()
	}
	c.nfsHost = pick(c, "", "nas", "nas", "nas", pick(c, c.nodes...).name)
	for range len(c.nodes) + 1 + c.random.IntN(4) {
		c.drawGuest("")
	}
	if c.nfsHost == "nas" && c.chance(40) {
		c.drawGuest("nas")
	}
	if c.qdevice && c.chance(30) {
		c.drawGuest("arbiter")
	}
	c.drawRules()
	if c.chance(30) {
		c.tightenMemory()
	}
	return c
}

func (c *cluster) drawNodes(count int) {
	for i := range count {
		c.nodes = append(c.nodes, node{name: fmt.Sprint("pve", i+1), votes: 1, memoryGiB: 256})
	}
	c.master = pick(c, c.nodes...).name
	c.qdevice = count%2 == 0 && c.chance(65)
	if !c.qdevice && c.chance(20) {
		c.nodes[c.random.IntN(count)].votes = 2
	}
}

func (c *cluster) drawCeph() {
	c.monitors = c.pickNodes(pick(c, 2, 3, 3, 3, 5), "")
	c.poolSize = pick(c, 2, 3, 3, 3)
	located := len(c.nodes) > 3 && c.chance(70)
	for i := range c.nodes {
		n := &c.nodes[i]
		n.osd = i < 3 || located || c.chance(50)
		if located {
			n.location = []string{"north", "south"}[i%2]
		}
	}
	c.stretched = located && c.chance(70)
	if c.stretched {
		c.poolSize = 4
	}
}

func (c *cluster) drawGuest(system string) {
	storages := []string{pick(c, "local", "local-lvm"), "tank", "tank"}
	if c.nfsHost != "" && system != "nas" {
		storages = append(storages, "san", "san", "san")
	}
	if c.monitors != nil {
		storages = append(storages, "pool", "pool", "pool")
	}
	g := tenant{
		id: 100 + len(c.guests), kind: "vm", system: system, node: pick(c, c.nodes...).name, storage: pick(c, storages...),
		memoryGiB: pick(c, 8, 8, 16), ha: c.chance(70), maxRelocate: pick(c, 0, 1, 1, 1, 2),
	}
	if system == "" {
		g.kind = pick(c, "vm", "vm", "ct")
		g.stopped = c.chance(10)
	}
	if g.storage == "tank" {
		g.replicas = c.pickNodes(pick(c, 0, 1, 1, 5), g.node)
	}
	c.guests = append(c.guests, g)
}

// drawRules draws HA rules that the present placement satisfies. A guest is in at most one rule.
func (c *cluster) drawRules() {
	var unpaired *tenant
	for i := range c.guests {
		g := &c.guests[i]
		switch {
		case !g.ha:
		case c.chance(35):
			c.drawNodeRule(g)
		case c.pve == pve8 || c.chance(40):
		case unpaired == nil:
			unpaired = g
		default:
			affinity := "negative"
			if g.node == unpaired.node {
				affinity = "positive"
			}
			c.rules += fmt.Sprintf("resource-affinity: r%d\n\taffinity %s\n\tresources %s,%s\n\n", g.id, affinity, unpaired.sid(), g.sid())
			unpaired = nil
		}
	}
}

func (c *cluster) drawNodeRule(g *tenant) {
	others := c.pickNodes(pick(c, 0, 1, 2), g.node)
	if g.replicas != nil && c.chance(60) {
		others = g.replicas
	}
	nodes := g.node + ":2"
	for _, name := range others {
		nodes += "," + name + pick(c, ":1", ":2")
	}
	strict := pick(c, 0, 1)
	if c.pve == pve8 {
		g.group = fmt.Sprint("g", g.id)
		c.rules += fmt.Sprintf("group: %s\n\tnodes %s\n\trestricted %d\n\n", g.group, nodes, strict)
		return
	}
	c.rules += fmt.Sprintf("node-affinity: r%d\n\tnodes %s\n\tresources %s\n\tstrict %d\n\n", g.id, nodes, g.sid(), strict)
}

// tightenMemory leaves each node free memory for at most two small guests, and 6 GiB for the node itself.
func (c *cluster) tightenMemory() {
	for i := range c.nodes {
		n := &c.nodes[i]
		n.memoryGiB = 6 + pick(c, 0, 8, 16)
		for _, g := range c.guests {
			if g.node == n.name && !g.stopped {
				n.memoryGiB += g.memoryGiB
			}
		}
	}
}

func (c *cluster) nodeIndex(name string) int {
	return slices.IndexFunc(c.nodes, func(n node) bool { return n.name == name })
}

func (c *cluster) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "version %s, %d links, QDevice %t, NFS on %q, HA manager on %s\n", c.pve, c.links, c.qdevice, c.nfsHost, c.master)
	fmt.Fprintf(&b, "monitors %v, %d copies, stretched %t\n", c.monitors, c.poolSize, c.stretched)
	for _, n := range c.nodes {
		fmt.Fprintf(&b, "%+v\n", n)
	}
	for _, g := range c.guests {
		fmt.Fprintf(&b, "%+v\n", g)
	}
	return b.String() + strings.NewReplacer("\n\t", "; ", "\n\n", "\n").Replace(c.rules)
}
