package ceph

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed osd_prepare.sh
var prepareScript string

const (
	gib = 1 << 30
	// extent is the unit of LVM. Its own data takes up to one.
	extent = 4 << 20
)

// side is the database or the log of an OSD.
type side struct {
	word, device string
	argument     string // that sets the size
	size         int64
}

// taken is the space that it needs on its device.
func (s side) taken() int64 { return (s.size + extent - 1) / extent * extent }

func (w *world) sides(d disk, data *ceph.Disk) []side {
	return []side{
		{"database", d.DBDevice, "db_size", cmp.Or(int64(d.DBSize*gib), w.configuredSize("db"), data.Size/10)},
		{"log", d.WALDevice, "wal_size", cmp.Or(int64(d.WALSize*gib), w.configuredSize("wal"), data.Size/100)},
	}
}

// configuredSize is the size that Ceph's configuration gives a "db" or "wal" after the earlier tasks, or 0.
func (w *world) configuredSize(part string) int64 {
	option := "bluestore_block_" + part + "_size"
	planned := map[string]string{}
	for c, object := range forecast.Each[forecast.Object](w.earlier) {
		if section, matches := strings.CutSuffix(object.Key, " "+option); matches && object.Kind == settings.Name {
			fields, _ := forecast.Value[forecast.Fields](c)
			planned[section] = fields["value"]
		}
	}
	return w.ConfiguredSize(option, planned)
}

// promise takes the space for a database or log from a device, or refuses. Proxmox VE does not fit the size to it.
func (w *world) promise(host, gate string, on *ceph.Disk, s side) {
	free := on.Size - extent - w.promised[on]
	earlier := w.earlier.On(host)
	for _, planned := range forecast.Each[[]side](earlier) {
		for _, other := range planned {
			if device, _ := w.local[host].Device(other.device); device == on {
				free -= other.taken()
			}
		}
	}
	// The removal of an OSD may free its volumes. The run plans this task again after it.
	mayFree := earlier.Some(func(c forecast.Change) bool { return c.Does(forecast.Ceph) && c.Action == module.Delete })
	for _, volume := range on.Below {
		if !mayFree {
			free -= volume.Size
		}
	}
	needed := s.taken()
	if needed > free {
		saw := fmt.Sprintf("the OSD's %s needs %s, but %s has only %s free",
			s.word, ceph.Bytes(s.size), s.device, ceph.Bytes(max(free, 0)))
		w.refuse(host, gate, saw, "enough free space on the device", "lsblk "+on.Path,
			"specify a larger device, or set a smaller "+s.argument+" in the task's \"disk\" blocks")
		return
	}
	w.promised[on] += needed
}

// apart refuses a whole disk of which the task names a partition too.
func (w *world) apart(host, gate string, whole *ceph.Disk, disks []disk) bool {
	for _, other := range disks {
		for _, name := range []string{other.Device, other.DBDevice, other.WALDevice} {
			if on, ok := w.local[host].Device(name); ok && other.host == host && on.Whole == whole.Path {
				w.refuse(host, gate, "the disk's partition "+name+" is also listed", "a disk or its partitions, not both",
					"lsblk "+whole.Path, "remove one of the names")
				return false
			}
		}
	}
	return true
}

// hasUnnamedOSD reports whether a device holds a part of an OSD that no name leads to.
func hasUnnamedOSD(n *ceph.Node, d *ceph.Disk, named map[*ceph.Disk]bool) bool {
	if named[d] || len(n.OSDsOn(d)) == 0 {
		return false
	}
	parts := d.Partitions()
	return len(parts) == 0 || slices.ContainsFunc(parts, func(p *ceph.Disk) bool { return hasUnnamedOSD(n, p, named) })
}
