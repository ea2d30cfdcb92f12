package ceph

import (
	"cmp"
	"fmt"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// becomesActive refuses a new pool that has fewer places than its min_size. The run would wait for it in vain.
func (w *world) becomesActive(gate, name string, s poolSettings) bool {
	if e := s.Erasure; e != nil {
		code := ceph.Rule{Domain: cmp.Or(e.FailureDomain, "host"), Class: e.DeviceClass}
		if !w.hasAtLeast(gate, e.K+min(1, e.M-1), code) {
			return false
		}
	}
	_, minSize := w.sizes(name, s)
	rule, exists := w.ruleOf(name, s)
	if !exists && s.CrushRule == "" && confOf(w).LeafType == "0" {
		rule.Domain = "osd"
	}
	return w.hasAtLeast(gate, minSize, rule)
}

func (w *world) hasAtLeast(gate string, needed int, rule ceph.Rule) bool {
	places := w.mostPlaces(rule)
	if places >= needed {
		return true
	}
	if hope := w.earlier.MayAdd(forecast.Ceph, "the OSDs that the pool needs", forecast.Need{}); hope != "" {
		w.coming = hope
		return true
	}
	saw := fmt.Sprintf("the pool would never become active: its copies have %d places (failure domain: %s)", places, rule.Domain)
	w.refuse("", gate, saw, fmt.Sprintf("at least %d, its min_size", needed), "ceph osd tree",
		"create OSDs on more nodes first, from disks in the inventory or with a ceph_osd task")
	return false
}

// mostPlaces is an upper limit of the copies that a rule can place. Planned OSDs count for every device class.
func (w *world) mostPlaces(rule ceph.Rule) (places int) {
	hosts := w.Map.Hosts(rule.Class)
	for host, coming := range w.will.osds {
		hosts[host] += coming
	}
	if rule.Domain == "host" && rule.Per == 0 {
		return len(hosts)
	}
	for _, osds := range hosts {
		places += osds
	}
	return places
}
