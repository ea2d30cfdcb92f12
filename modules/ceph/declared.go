package ceph

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// This file keeps one task from removing what the rest of the site declares. Claims compare the tasks of one plan.
// A removal also checks the declarations that its plan may lack: the inventory, other runbooks and unselected tasks.

// keepOneTask is a claim's Fix, so a removal never passes as a deliberate sequence.
const keepOneTask = "delete the task that makes the removal. If the removal is intended, delete the declaration instead"

// claimDaemons claims that daemons exist, or do not. names are nodes, or the IDs of OSDs.
func claimDaemons(t module.Target, kind, ensure string, names ...string) {
	for _, name := range names {
		o := module.Claim(t, "/ceph/"+kind+"/"+name, kind+"."+name)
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
	return module.Claim(t, "/ceph/pool/"+name, "Ceph pool "+name)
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

// declaringTasks are the site's tasks of ceph_init, and those of an object's own module that do not remove the object.
func declaringTasks(t module.Target, hosts []string, ownModule string) rights.Tasks {
	site := t.Tasks().SiteTasks()
	if site == nil {
		return nil
	}
	return lists.Filter(site(hosts, "ceph_init", ownModule), func(task rights.Task) bool { return !task.Off && !task.Absent() })
}

// refuseDeclared refuses a removal if one of the site's tasks declares the object.
func (w *world) refuseDeclared(t module.Target, object, ownModule string, declares func(rights.Task) bool) {
	for _, task := range declaringTasks(t, w.nodes, ownModule) {
		if declares(task) {
			w.refuse("", "remove "+object, taskName(task)+" declares "+object,
				"an object that the site does not declare", "", keepOneTask)
			return
		}
	}
}

func taskName(task rights.Task) string {
	return "task " + task.Runbook + "/" + cmp.Or(task.Label, task.Module)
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
	onHost := declaringTasks(t, []string{host}, "ceph_mon").Of("ceph_mon")
	w.refuseDeclared(t, "mon."+host, "ceph_mon", func(task rights.Task) bool {
		isTask := func(other rights.Task) bool { return taskName(other) == taskName(task) }
		byDefault := !task.Gives("nodes") && !task.Open("nodes") && slices.ContainsFunc(onHost, isTask) // the task's hosts get monitors
		return byDefault || task.Has("mons", host) || task.Has("nodes", host)
	})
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
	host := w.hostOf(o)
	for _, d := range w.declaredDisks(t, host) {
		if other, found := w.osdOn(host, d.Device); found && other == id {
			w.refuse(host, gate, fmt.Sprintf("%s declares the disk of this OSD, %s", d.by, d.Device), "an OSD that the site does not declare",
				"ceph-volume lvm list", keepOneTask)
			return
		}
	}
	w.guardSuccessor(ctx, t, o, "delete this task")
}

// guardSuccessor refuses to remove an OSD that has taken over the ID of a removed one, unless it has been marked out.
func (w *world) guardSuccessor(ctx context.Context, t module.Target, o ceph.OSD, fix string) {
	removed, err := answer(ctx, t, w.actor(), ceph.Question{Prefix: "config-key dump", Key: removedKeys})
	if err != nil {
		w.fail(fmt.Errorf("cannot read which OSDs were removed earlier: %w", err))
	}
	if o.In && o.Host != "" && strings.Contains(removed, strconv.Quote(fmt.Sprint(removedKeys, o.ID))) {
		w.refuse(w.hostOf(o), fmt.Sprint("remove osd.", o.ID), "an OSD with this ID was removed earlier, and Ceph has given the ID to a new OSD",
			"the OSD that was meant", "ceph osd tree", fmt.Sprintf("%s. To remove the new OSD too, first run: ceph osd out %d", fix, o.ID))
	}
}

// declaredDisk is a disk of the site. by names its declaration.
type declaredDisk struct {
	diskBlock
	by string
}

// declaredDisks lists a node's disks in the inventory and in the site's tasks. Values that only a run knows are empty.
func (w *world) declaredDisks(t module.Target, node string) (all []declaredDisk) {
	for _, d := range inventoryDisks(t, node) {
		all = append(all, declaredDisk{d.diskBlock, `the node's list "osds"`})
	}
	for _, task := range declaringTasks(t, w.nodes, "ceph_osd") {
		for i, device := range task.Values["disk.device"] {
			key := func(argument string) string { return fmt.Sprintf("disk.%d.%s", i, argument) }
			value := func(argument string) string { return cmp.Or(task.Values[key(argument)]...) }
			d := diskBlock{Device: device}
			here := task.Has("disk.node", node)
			if value("device") == device { // otherwise the blocks cannot be told apart
				here = task.Has(key("node"), node)
				d.DBDevice, d.WALDevice, d.Class, d.Encrypted = value("db_device"), value("wal_device"), value("class"), value("encrypted") == "true"
				d.DBSize, _ = strconv.ParseFloat(value("db_size"), 64) // 0 if it is not set
				d.WALSize, _ = strconv.ParseFloat(value("wal_size"), 64)
			}
			if here {
				all = append(all, declaredDisk{d, taskName(task)})
			}
		}
	}
	return all
}
