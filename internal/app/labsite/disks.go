package labsite

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/runbooks"
)

// addDisks gives the nodes the empty disks that local_disk tasks name, and the LUNs of multipath tasks. It takes away the
// pools that addBackends has made if a task creates them.
func addDisks(spec *lab.Spec, doc *runbooks.Document) {
	for _, task := range onNodes[disk.Pool](doc, "local_disk") {
		h, pool := &spec.Hosts[task.host], cmp.Or(task.args.Pool, task.task)
		for _, path := range task.args.Disks {
			addDisk(h, diskAt(path), 1)
			spec.Assumed = append(spec.Assumed, aDevice+" "+path)
		}
		created := func(name string) bool { return strings.HasPrefix(name+"/", pool+"/") }
		// If no storage lies on a new ZFS pool, a similar name is a typo and no second pool.
		if task.args.Type == "zfspool" && !slices.ContainsFunc(h.Pools, created) {
			h.Pools = slices.DeleteFunc(h.Pools, func(name string) bool {
				name, _, _ = strings.Cut(name, "/")
				return name != "rpool" && diag.DidYouMean(name, []string{pool}) != ""
			})
		}
		h.Pools, h.Groups = slices.DeleteFunc(h.Pools, created), slices.DeleteFunc(h.Groups, created)
	}
	type multipath struct {
		WWIDs []string
		Paths int
	}
	for _, task := range onNodes[multipath](doc, "multipath") {
		for _, wwid := range task.args.WWIDs {
			addDisk(&spec.Hosts[task.host], disk.Spec{LUN: wwid}, task.args.Paths)
		}
	}
}

// layOutPools puts the pools of a copy on the disks that their local_disk tasks name, since a snapshot has no layouts.
// A pool that the cluster lacks is left to its task.
func (c *copied) layOutPools(doc *runbooks.Document) {
	for _, task := range onNodes[disk.Pool](doc, "local_disk") {
		h := machineOf(&c.spec, doc.Site.Hosts[task.host].Name)
		pool := task.args
		pool.Pool = cmp.Or(pool.Pool, task.task)
		if h != nil && h.LayOut(pool) {
			c.note("the real layout of pool %s, which the rehearsal takes from its task", pool.Pool)
		}
	}
}

// addDisk adds a disk until the host has it so many times.
func addDisk(h *lab.HostSpec, d disk.Spec, times int) {
	for _, other := range h.Disks {
		if other.Rotational = d.Rotational; reflect.DeepEqual(other, d) {
			times--
		}
	}
	for range times {
		h.Disks = append(h.Disks, d)
	}
}

// diskAt is an empty disk with a path in /dev.
func diskAt(path string) disk.Spec {
	name := strings.TrimPrefix(path, "/dev/")
	if id, byID := strings.CutPrefix(name, "disk/by-id/"); byID {
		return disk.Spec{ID: id}
	}
	if link, linked := strings.CutPrefix(name, "disk/"); linked {
		return disk.Spec{Links: []string{link}}
	}
	return disk.Spec{Device: name}
}
