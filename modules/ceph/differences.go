package ceph

// This file reports where Ceph differs from a task, and no change of the task removes the difference.

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/inventory"
)

// hasLeft reports whether a host is neither in the inventory nor a member. The answer is no while a member is unread,
// because Ceph may know that member and its daemons by other names.
func (w *world) hasLeft(host string) bool {
	return w.Answers && len(pve.NewestConf(w.members).Names()) == len(w.members) && !slices.Contains(w.nodes, host)
}

// isOrphanedMonitor reports whether a monitor is down and belongs to no node. One that runs outside the cluster still votes.
func (w *world) isOrphanedMonitor(id string) bool {
	for _, n := range w.local {
		if _, here := n.Daemon("mon", id); here {
			return false
		}
	}
	return w.hasLeft(id) && !w.Status.InQuorum(id)
}

// reportOrphans names the monitors and OSDs of removed nodes.
func (w *world) reportOrphans() {
	if !w.Answers {
		return
	}
	for _, id := range w.Conf.Daemons("mon") {
		if w.isOrphanedMonitor(id) {
			w.find("", "monitor "+id, finding.Stopped, "monitor %s is down and is not on a member of the cluster, but Ceph's quorum still counts it. "+
				"If its host is gone, run: ceph mon remove %[1]s. Then delete [mon.%[1]s] and its address in mon_host from /etc/pve/ceph.conf", id)
		}
	}
	for _, o := range w.Map.OSDs {
		if !o.Up && o.Host != "" && w.hasLeft(w.hostOf(o)) {
			w.find("", fmt.Sprint("osd.", o.ID), finding.Stopped, "osd.%d is down, and its host %s is not a member of the cluster. If the host is gone, run: "+
				"ceph osd out %[1]d. When ceph osd safe-to-destroy %[1]d succeeds, run: ceph osd purge %[1]d --yes-i-really-mean-it. "+
				"After the host's last OSD, run: ceph osd crush remove %[2]s", o.ID, o.Host)
		}
	}
}

// reportUnlisted names the daemons on nodes that an argument of ceph_init omits, unless the daemon's own module covers them.
func (w *world) reportUnlisted(t module.Target, kind, argument string, listed inventory.Refs) {
	if len(listed) == 0 {
		return
	}
	var tasks []rights.Task
	if site := t.Tasks().SiteTasks(); site != nil {
		tasks = site(w.nodes, "ceph_"+kind)
	}
	for _, host := range hostsOf(t) {
		covers := func(task rights.Task) bool { return !task.Off && (!task.Gives("nodes") || task.Has("nodes", host)) }
		if id, there := w.daemonOn(host, kind); there && !slices.Contains(listed, host) && !slices.ContainsFunc(tasks, covers) {
			w.find(host, kind+"."+id, finding.Overruled, "%s.%s exists, but the argument %q does not list its node. "+
				`To remove the daemon, put a ceph_%[1]s task with nodes = [%[4]q] and ensure = "absent" after this task`, kind, id, argument, host)
		}
	}
}

// reportUnwantedStorage names a storage that exists despite storage = false, unless a storage task may declare it.
func (w *world) reportUnwantedStorage(t module.Target, name string, wanted *bool) {
	if _, exists := w.Storage(name); !exists || wanted == nil || *wanted {
		return
	}
	declares := func(task rights.Task) bool { return task.Label == name || task.Has("id", name) || task.Open("id") }
	if !slices.ContainsFunc(declaringTasks(t, w.nodes, "storage").Of("storage"), declares) {
		w.find("", "storage "+name, finding.Overruled, "storage %s exists, but storage = false. If no guest uses the storage, run: pvesm remove %[1]s", name)
	}
}

func (w *world) compareMonitorAddress(host string, want netip.Addr) {
	id, there := w.monOn(host)
	if _, have := w.Conf.Place("mon", id); there && want.IsValid() && have.IsValid() && have != want {
		w.find(host, "monitor "+id, finding.Overruled, "monitor %s has the address %s instead of %s. A monitor keeps its address. "+
			"To create it again, check that ceph mon ok-to-stop %[1]s succeeds, run pveceph mon destroy %[1]s on its node, and apply again", id, have, want)
	}
}

func (w *world) comparePGs(p ceph.Pool, want *int, fix string) {
	if want != nil && *want != p.PGs {
		w.find("", "pool "+p.Name, finding.Overruled, "pool %s has %d placement groups, but pg_num is %d: %s", p.Name, p.PGs, *want, fix)
	}
}

// sizeTolerance covers LVM's rounding and the header of an encrypted volume.
const sizeTolerance = 32 << 20

// missingSettings lists the declared properties that only a new OSD can have.
func (w *world) missingSettings(d disk, o ceph.OSD) (differing []string) {
	compare := func(part, device string, size float64) {
		volume := w.local[d.host].VolumeOn(device, o.ID, "block."+part)
		switch {
		case device == "":
		case volume == nil:
			differing = append(differing, fmt.Sprintf("%s_device = %q", part, device))
		case size > 0 && math.Abs(float64(volume.Size)-size*gib) > sizeTolerance:
			differing = append(differing, fmt.Sprintf("%s_size = %g", part, size))
		}
	}
	compare("db", d.DBDevice, d.DBSize)
	compare("wal", d.WALDevice, d.WALSize)
	if d.Encrypted && !w.Encrypted(o) {
		differing = append(differing, "encrypted = true")
	}
	return differing
}

// compareLayout reports how a running OSD differs from its declaration.
func (w *world) compareLayout(d disk, o ceph.OSD) {
	if isBlock := len(d.Node) > 0; isBlock && !d.Encrypted && w.Encrypted(o) { // the inventory cannot declare encryption
		w.find(d.host, fmt.Sprint("encryption of osd.", o.ID), finding.Overruled,
			"osd.%d is encrypted, and pxrun does not remove encryption. Set encrypted = true for its disk", o.ID)
	}
	if differing := w.missingSettings(d, o); o.Up && len(differing) > 0 {
		w.find(d.host, fmt.Sprint("osd.", o.ID), finding.Overruled, "osd.%d was not created with %s. "+
			"Correct the site, or create the OSD again: %s --arg device=%s", o.ID, strings.Join(differing, ", "), ceph.ReplaceCommand(o.ID), d.Device)
	}
}

// warnOfOverlap warns if pools take OSDs from a CRUSH root both with and without a device class. Ceph's autoscaler skips
// each pool whose root shares an OSD with another pool's root, and a class has a root of its own (pg_autoscaler/module.py).
func (w *world) warnOfOverlap() {
	pools := w.poolLoads()
	if w.will.inited {
		pools[".mgr"] = w.firstLoad(".mgr", 1) // the first manager creates it
	}
	classed := map[string]string{} // a rule with a class, by root
	for _, name := range slices.Sorted(maps.Keys(pools)) {
		if rule := pools[name].rule; rule.Class != "" {
			classed[cmp.Or(rule.Root, "default")] = rule.Name
		}
	}
	var classless []string
	for _, name := range slices.Sorted(maps.Keys(pools)) {
		l := pools[name]
		// A pool that only names a planned rule does not know its class.
		if other := classed[cmp.Or(l.rule.Root, "default")]; l.pgs > 0 && l.rule.Class == "" && other != "" && other != l.rule.Name {
			classless = append(classless, name)
		}
	}
	if len(classless) > 0 {
		w.warn("", "some pools have a CRUSH rule with a device class, and these have none: %s. The rules overlap, so Ceph's autoscaler skips the pools "+
			"of both kinds. Set crush_rule and device_class for every pool, with a ceph_pool task for Ceph's own pools", strings.Join(classless, ", "))
	}
}
