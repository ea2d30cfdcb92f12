package ceph

import (
	"cmp"
	"fmt"
	"slices"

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
	saw := fmt.Sprintf("the pool would never become active: Ceph can place %d of the pool's replicas (failure domain: %s)", places, rule.Domain)
	fix := "create OSDs on more nodes first: list their disks in the inventory or in a ceph_osd task"
	switch {
	case w.lacksBuckets(rule):
		fix = "set the hosts' CRUSH locations in a \"crush\" block or an earlier ceph_crush task. " +
			"Alternatively, specify another failure_domain in a ceph_pool task"
	case rule.Class != "":
		saw += " on OSDs of class " + rule.Class
		fix = fmt.Sprintf("specify another device_class in the ceph_pool task, or set class = %q on more disks in the inventory "+
			"or in a ceph_osd task; Ceph detects only hdd and ssd", rule.Class)
	}
	w.refuse("", gate, saw, fmt.Sprintf("at least %d, the pool's min_size", needed), "ceph osd tree", fix)
	return false
}

// lacksBuckets reports whether a rule of a new cluster needs racks or sites, and no task places a host in one.
func (w *world) lacksBuckets(rule ceph.Rule) bool {
	builtIn := slices.Contains([]string{"osd", "host", "root"}, rule.Domain)
	return w.will.inited && !w.will.placed && !builtIn
}

// mostPlaces is an upper limit of the copies that a rule can place.
func (w *world) mostPlaces(rule ceph.Rule) (places int) {
	if w.lacksBuckets(rule) {
		return 0
	}
	hosts := w.Map.Hosts(rule.Class)
	if rule.Class == "" {
		for host, coming := range w.will.osds {
			hosts[host] += coming
		}
	}
	for _, host := range w.will.classes[deviceClass(rule.Class)] {
		hosts[host]++
	}
	if rule.Domain == "host" && rule.Per == 0 {
		return len(hosts)
	}
	for _, osds := range hosts {
		places += osds
	}
	return places
}
