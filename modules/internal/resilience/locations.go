package resilience

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/failure"
)

// Locations are the CRUSH buckets of the nodes: by kind, such as "datacenter", and then by node.
type Locations map[string]map[string]string

// siteKind is the node variable that names a location, with or without Ceph.
const siteKind = "site"

// locator is the arguments of a task that can place nodes.
type locator interface {
	Locations() (kind string, byNode map[string]string)
}

// LocationsOf combines the CRUSH map with the nodes' variables and the runbook's tasks. The map lacks nodes without OSDs.
func LocationsOf(t module.Target, crush *ceph.OSDMap) Locations {
	l := Locations{}
	for _, kind := range ceph.Kinds {
		for _, node := range t.Cluster().Nodes {
			if bucket := crush.Under(node, kind); bucket != "" {
				l.Place(kind, map[string]string{node: bucket})
			}
		}
	}
	l.Place(siteKind, failure.SitesOf(t.Site(), t.Cluster().Nodes))
	for _, args := range t.Tasks().Declarations("", isLocator) {
		l.Place(args.(locator).Locations())
	}
	return l
}

func isLocator(args any) bool {
	_, ok := args.(locator)
	return ok
}

// Place moves nodes to buckets of one kind.
func (l Locations) Place(kind string, byNode map[string]string) {
	if l[kind] == nil {
		l[kind] = map[string]string{}
	}
	maps.Copy(l[kind], byNode)
}

// Kinds lists the kinds that have several locations, the largest kind first.
func (l Locations) Kinds() (kinds []string) {
	for _, kind := range slices.Backward(append(slices.Clone(ceph.Kinds), siteKind)) {
		buckets := slices.Compact(slices.Sorted(maps.Values(l[kind])))
		if kind != "host" && kind != "root" && len(buckets) > 1 {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

// group sorts nodes by location, under names such as "datacenter a". Locations with the same nodes count once.
func (l Locations) group(nodes []string) map[string][]string {
	groups := map[string][]string{}
	for _, kind := range l.Kinds() {
		for _, node := range nodes {
			bucket := l[kind][node]
			together := lists.Filter(nodes, func(other string) bool { return l[kind][other] == bucket })
			same := func(group []string) bool { return slices.Equal(group, together) }
			if bucket != "" && !slices.ContainsFunc(slices.Collect(maps.Values(groups)), same) {
				groups[kind+" "+bucket] = together
			}
		}
	}
	return groups
}
