package failure

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/inventory"
)

// SitesOf returns the variable "site" of the nodes that have it. Names that differ only in case or spaces get the first spelling.
func SitesOf(site *inventory.Site, nodes []string) map[string]string {
	byNode, spellings := map[string]string{}, map[string]string{}
	for _, node := range nodes {
		host, _ := site.Host(node)
		v, set := host.Vars["site"]
		if !set || !v.IsKnown() || v.IsNull() || v.IsMarked() || v.Type() != cty.String {
			continue
		}
		if key := spelling(v.AsString()); key != "" {
			spellings[key] = cmp.Or(spellings[key], strings.Join(strings.Fields(v.AsString()), " "))
			byNode[node] = spellings[key]
		}
	}
	return byNode
}

// SetLocations combines three sources: the CRUSH map, the buckets that the site declares for nodes that are not in that
// map, and the nodes' variable "site". Both arguments have the nodes by the name of their location.
func (c *Cluster) SetLocations(buckets, sites map[string][]string) {
	c.Locations = c.crushLocations()
	mapped := c.locatedNodes()
	for name, nodes := range buckets {
		unmapped := lists.Without(nodes, mapped...)
		c.Locations[name] = append(c.Locations[name], unmapped...)
	}
	mapped = c.locatedNodes()
	for name, nodes := range sites {
		inBuckets := lists.Common(nodes, mapped)
		maps.DeleteFunc(c.Locations, func(_ string, bucket []string) bool { return sameNodes(bucket, inBuckets) })
		c.Locations[name] = nodes
	}
	maps.DeleteFunc(c.Locations, func(_ string, nodes []string) bool { return len(nodes) == 0 || len(nodes) == len(c.Ballot.Nodes) })
}

// LocateServers follows SetLocations. It takes the variable "site" from the host that has a server's address or name,
// or the name of one of its storages. The value may also name a CRUSH bucket.
func (c *Cluster) LocateServers(site *inventory.Site) {
	for i := range c.Servers {
		s := &c.Servers[i]
		for _, host := range site.Hosts {
			matches := host.Address == s.Name || host.Name == s.Name || slices.Contains(s.Roles, storageRole(host.Name))
			declared := SitesOf(site, []string{host.Name})[host.Name]
			if !matches || declared == "" || c.isNode(s.Name) {
				continue
			}
			s.Located = true
			for location, nodes := range c.Locations {
				if _, name, _ := strings.Cut(location, " "); spelling(name) == spelling(declared) {
					s.Neighbours = append(s.Neighbours, nodes...)
				}
			}
		}
	}
}

func spelling(name string) string { return strings.ToLower(strings.Join(strings.Fields(name), "")) }

func (c Cluster) isNode(name string) bool {
	return slices.ContainsFunc(c.Ballot.Nodes, func(v pve.Voter) bool { return v.Name == name })
}

func (c Cluster) lacksLocation(s Server) bool { return !s.Located && !c.isNode(s.Name) }

// withoutLocation predicts the loss of a location with its servers. Where locations overlap, a server counts in each.
func (m *model) withoutLocation(nodes []string) Outcome {
	loss := Loss{Nodes: nodes}
	for _, s := range m.Servers {
		if lists.Overlap(s.Neighbours, nodes) {
			loss.Servers = append(loss.Servers, s.Name)
		}
	}
	o := m.predict(loss)
	for _, s := range m.Servers {
		if !m.lacksLocation(s) || !m.needs(loss, s) {
			continue
		}
		about, declaration := OfStorage, "its address, or with the name of its storage"
		if slices.Contains(s.Roles, infra.QDevice) {
			about = OfQuorum
			declaration = "this address"
		}
		o.addDoubt(about, "the location of "+s.Name+` is not declared: set vars = { site = "NAME" } in a host block with `+declaration)
	}
	return o
}

// needs reports whether a loss can only be survived with a server.
func (m *model) needs(loss Loss, s Server) bool {
	worse := loss
	worse.Servers = append([]string{s.Name}, loss.Servers...)
	return m.predict(loss).mayHold() && !m.predict(worse).mayHold()
}

func (c *Cluster) crushLocations() map[string][]string {
	locations := map[string][]string{}
	if c.Ceph == nil {
		return locations
	}
	add := func(node, host string) {
		for _, b := range c.Ceph.Map.Buckets {
			if b.Kind != "host" && b.Kind != "root" && c.Ceph.Map.Under(host, b.Kind) == b.Name {
				name := b.Kind + " " + b.Name
				locations[name] = lists.AppendNew(locations[name], node)
			}
		}
	}
	for _, v := range c.Ballot.Nodes {
		add(v.Name, v.Name)
	}
	for _, o := range c.Ceph.Map.OSDs {
		add(cmp.Or(o.NodeName, o.Host), o.Host)
	}
	return locations
}

func (c Cluster) locatedNodes() []string {
	return slices.Concat(slices.Collect(maps.Values(c.Locations))...)
}

func sameNodes(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}
