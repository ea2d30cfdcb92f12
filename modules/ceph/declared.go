package ceph

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/inventory"
)

// This file keeps one task from removing what the rest of the site declares. Claims compare the tasks of one plan.
// A removal also checks the declarations that its plan may lack: the inventory, other runbooks and unselected tasks.

// keepOneTask is a claim's Fix, so a removal never passes as a deliberate sequence.
const keepOneTask = "delete the task that makes the removal. If the removal is intended, delete the declaration instead"

// claimDaemons claims that daemons exist, or do not. names are nodes, or the IDs of OSDs.
func claimDaemons(t module.Target, kind, ensure string, names ...string) {
	for _, name := range names {
		o := claim.Of(t, "/ceph/"+kind+"/"+name, kind+"."+name)
		o.Fix = keepOneTask
		o.Ensure(ensure)
	}
}

// claimPool claims that a pool exists, or does not.
func claimPool(t module.Target, name, ensure string, s poolSettings) {
	parts := []string{name}
	if s.Erasure != nil {
		parts = append(parts, name+"-data", name+"-metadata")
	}
	for _, part := range parts {
		o := poolObject(t, part)
		o.Fix = keepOneTask
		o.Ensure(ensure)
	}
}

func poolObject(t module.Target, name string) claim.Object {
	return claim.Of(t, "/ceph/pool/"+name, "Ceph pool "+name)
}

// claimDisks claims the OSDs that are on the disks of a task, also on nodes outside this run.
func (w *world) claimDisks(t module.Target, disks []diskBlock) {
	for _, d := range disks {
		if id, found := w.osdOn(d.Node[0], d.Device); found {
			claimDaemons(t, "osd", "present", strconv.Itoa(id))
		}
	}
}

func (w *world) osdOn(host, device string) (id int, found bool) {
	n := w.local[host]
	if n == nil || !w.Conf.Inited() {
		return 0, false
	}
	m := ceph.MatchDisk(n, w.Map, w.Conf.FSID, device)
	return m.OSD, m.Found == ceph.HasOSD
}

// refuseDeclared refuses a removal if a task of ceph_init or of the object's own module declares the object.
func (w *world) refuseDeclared(t module.Target, object, ownModule string, declares func(rights.Task) bool) {
	site, ok := t.(rights.Informed)
	if !ok || site.SiteTasks() == nil {
		return
	}
	for _, task := range site.SiteTasks()(w.nodes, "ceph_init", ownModule) {
		if !task.Off && !task.Absent() && declares(task) {
			w.refuse("", "remove "+object, fmt.Sprintf("task %s/%s declares %s", task.Runbook, task.Label, object),
				"an object that the site does not declare", "", keepOneTask)
			return
		}
	}
}

// guardPool refuses to destroy a pool that the site declares.
func (w *world) guardPool(t module.Target, name string) {
	w.refuseDeclared(t, "pool "+name, "ceph_pool", func(task rights.Task) bool {
		byLabel := task.Module == "ceph_pool" && !task.Gives("name") && task.Label == name
		return byLabel || task.Has("name", name) || task.Has("pool.name", name)
	})
}

// guardMonitor refuses to remove a monitor whose node the site lists for one.
func (w *world) guardMonitor(t module.Target, host string) {
	w.refuseDeclared(t, "mon."+host, "ceph_mon", func(task rights.Task) bool { return task.Has("mons", host) || task.Has("nodes", host) })
}

// removedKeys begins the keys in Ceph's store that record the IDs which a task has freed. Ceph gives such an ID to its next OSD.
const removedKeys = "pxrun/removed/osd."

// recordRemoval is called before an OSD is destroyed. The OSD is out by then, so a resume can continue its removal.
func recordRemoval(ctx context.Context, t module.Target, actor string, id int) error {
	return tell(ctx, t, actor, "config-key", "set", fmt.Sprint(removedKeys, id), "1")
}

// guardOSD refuses to remove an OSD that the site declares, or that has taken over the ID of a removed one.
func (w *world) guardOSD(ctx context.Context, t module.Target, id int) {
	o, exists := w.Map.OSD(id)
	if !exists {
		return
	}
	claimDaemons(t, "osd", "absent", strconv.Itoa(id))
	gate := fmt.Sprintf("remove osd.%d", id)
	host, _ := t.Site().Host(w.hostOf(o))
	isItsDisk := func(device string) bool {
		other, found := w.osdOn(host.Name, device)
		return found && other == id
	}
	w.refuseDeclared(t, fmt.Sprint("osd.", id), "ceph_osd", func(task rights.Task) bool {
		return task.Has("disk.node", host.Name) && slices.ContainsFunc(task.Values["disk.device"], isItsDisk)
	})
	if host.Node != nil && slices.ContainsFunc(host.Node.OSDs, func(d inventory.OSD) bool { return isItsDisk(d.Device) }) {
		w.refuse(host.Name, gate, `the node's "osds" declare the disk of this OSD`, "an OSD that the site does not declare",
			"ceph-volume lvm list", keepOneTask)
		return
	}
	removed, err := answer(ctx, t, w.actor(), "config-key", "dump", removedKeys)
	if err != nil {
		w.fail(fmt.Errorf("cannot read which OSDs were removed earlier: %w", err))
	}
	if o.In && o.Host != "" && strings.Contains(removed, strconv.Quote(fmt.Sprint(removedKeys, id))) {
		w.refuse(host.Name, gate, "an OSD with this ID was removed earlier, and Ceph has given the ID to a new OSD",
			"the OSD that the task was written for", "ceph osd tree",
			fmt.Sprintf("delete this task. To remove the new OSD too, first run: ceph osd out %d", id))
	}
}
