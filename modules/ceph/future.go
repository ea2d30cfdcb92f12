package ceph

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// The kinds of changes, as they stand in their ids: "<host>/<kind>" or "<host>/<kind>/<name>". A later task, or a later
// step of the same one, reads from them what will be there.
const (
	kindInstall = "ceph-install"
	kindInit    = "ceph-init"
	kindMon     = "ceph-mon"
	kindMgr     = "ceph-mgr"
	kindMDS     = "ceph-mds"
	kindOSD     = "ceph-osd"
	kindRule    = "ceph-rule"
	kindCrush   = "ceph-crush"
	kindPool    = "ceph-pool"
	kindFS      = "ceph-fs"
	kindStorage = "ceph-storage"
	kindFlag    = "ceph-flag"
)

// makes is the Intent of a change that creates something of a kind, or that moves hosts in the CRUSH map.
// The name of an installation is the version that it brings, if that is known.
type makes struct{ kind, name string }

// deviceClass is the Intent of a change that creates an OSD of that class, or moves one to it.
type deviceClass string

// copies is the Intent of the change that sets the defaults of new pools. nil leaves one to Proxmox VE.
type copies struct{ size, minSize *int }

// future is what will be there when the changes planned so far are made.
type future struct {
	members, installed, mons, mgrs, mds map[string]bool
	inited                              bool
	copies                              copies
	firstMon                            string
	osds                                map[string]int           // by node
	classes                             map[deviceClass][]string // the node of each OSD that gets the class
	placed                              bool                     // hosts are moved in the CRUSH map
	rules, pools, filesystems, storages map[string]bool
	clients                             map[string]string  // the version of Ceph, by node
	loads                               map[string]load    // by pool
	weights                             map[string]float64 // of new OSDs, by node
	stretch                             *ceph.Rule         // the rule of all pools in stretch mode; nil without that mode
	removed                             map[string]bool    // by the ID of the change
}

func newFuture() future {
	set := func() map[string]bool { return map[string]bool{} }
	return future{
		members: set(), installed: set(), mons: set(), mgrs: set(), mds: set(), osds: map[string]int{},
		rules: set(), pools: set(), filesystems: set(), storages: set(), removed: set(), loads: map[string]load{},
		weights: map[string]float64{}, clients: map[string]string{}, classes: map[deviceClass][]string{},
	}
}

// planned reads the changes of earlier tasks.
func planned(earlier forecast.Earlier) future {
	f := newFuture()
	for p := range earlier.All() {
		if p.Does(forecast.Joins) {
			f.members[p.Host] = true
			continue
		}
		f.removed[p.ID] = p.Action == module.Delete
		f.add(p)
	}
	return f
}

// add notes what a change is going to make. Changes that mend or remove make nothing new.
func (f *future) add(c forecast.Change) {
	after, _ := forecast.Value[loads](c)
	for _, l := range after {
		f.loads[l.pool] = l
	}
	if class, ok := forecast.Value[deviceClass](c); ok {
		f.classes[class] = append(f.classes[class], c.Host)
	}
	if tib, ok := forecast.Value[weight](c); ok {
		f.weights[c.Host] += float64(tib)
	}
	if rule, ok := forecast.Value[stretchRule](c); ok {
		f.stretch = new(ceph.Rule(rule))
	}
	made, _ := forecast.Value[makes](c)
	switch name := made.name; made.kind {
	case kindCrush:
		f.placed = true
	case kindInstall:
		f.installed[c.Host] = true
		f.clients[c.Host] = name
	case kindInit:
		f.inited = true
		f.copies, _ = forecast.Value[copies](c)
	case kindMon:
		if !f.anyMon() {
			f.firstMon = c.Host
		}
		f.mons[c.Host] = true
	case kindMgr:
		f.mgrs[c.Host] = true
	case kindMDS:
		f.mds[c.Host] = true
	case kindOSD:
		f.osds[c.Host]++
	case kindRule:
		f.rules[name] = true
	case kindPool:
		f.pools[name] = true
	case kindFS:
		f.filesystems[name] = true
	case kindStorage:
		f.storages[name] = true
	}
}

func (f *future) anyMon() bool { return len(f.mons) > 0 }

// plan notes changes of this plan and returns them.
func (w *world) plan(changes []module.Change) []module.Change {
	for c := range forecast.Own(0, changes...).All() {
		w.will.add(c)
	}
	return changes
}
