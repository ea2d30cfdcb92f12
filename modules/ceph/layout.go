package ceph

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

// Locations returns the kind of the declared locations, and the location of each node.
func (a *crushSettings) Locations() (kind string, byNode map[string]string) {
	if a == nil {
		return "", nil
	}
	byNode = map[string]string{}
	for node, bucket := range a.Hosts {
		byNode[string(node)] = bucket
	}
	return a.Kind, byNode
}

// Locations returns those of the crush block.
func (a *initArgs) Locations() (kind string, byNode map[string]string) { return a.Crush.Locations() }

// attachEdit describes a new monitor, a new OSD or a change of pools for the review of the cluster's layout.
func attachEdit(c *module.Change) {
	node := c.Host
	made, _ := forecast.Carried[makes](*c)
	class, _ := forecast.Carried[deviceClass](*c)
	tib, _ := forecast.Carried[weight](*c)
	pools, _ := forecast.Carried[loads](*c)
	_, stretches := forecast.Carried[stretchRule](*c)
	switch {
	case made.kind == kindMon:
		resilience.Attach(c, func(l *resilience.Layout) { l.Monitors[node] = true })
	case made.kind == kindOSD:
		resilience.Attach(c, func(l *resilience.Layout) { l.AddOSD(node, string(class), float64(tib)) })
	case len(pools) > 0 || stretches:
		resilience.Attach(c, func(l *resilience.Layout) {
			l.Unplaced = true
			l.Stretch = l.Stretch || stretches
			for _, p := range pools {
				l.SetPool(ceph.Pool{Name: p.pool, Size: p.size, MinSize: p.minSize}, p.rule)
			}
		})
	}
}
