package ceph

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/pve/ceph"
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

func (d disk) sides(data *ceph.Disk) []side {
	return []side{
		{"database", d.DBDevice, "db_size", cmp.Or(int64(d.DBSize*gib), data.Size/10)},
		{"log", d.WALDevice, "wal_size", cmp.Or(int64(d.WALSize*gib), data.Size/100)},
	}
}

// promise takes the space for a database or log from a partition, or refuses. Proxmox VE does not fit the size to it.
func (w *world) promise(host, gate string, on *ceph.Disk, s side) {
	free := on.Size - extent - w.promised[on]
	for _, volume := range on.Below {
		free -= volume.Size
	}
	needed := (s.size + extent - 1) / extent * extent
	if needed > free {
		saw := fmt.Sprintf("the OSD's %s takes %s, and %s has %s left",
			s.word, ceph.Bytes(s.size), s.device, ceph.Bytes(max(free, 0)))
		w.refuse(host, gate, saw, "space for it", "lsblk "+on.Path,
			"name a larger partition, or set a smaller "+s.argument+" in the task's disk blocks")
		return
	}
	w.promised[on] += needed
}

// apart refuses a whole disk of which the task names a partition too.
func (w *world) apart(host, gate string, whole *ceph.Disk, disks []disk) bool {
	for _, other := range disks {
		for _, name := range []string{other.Device, other.DBDevice, other.WALDevice} {
			if on, ok := w.local[host].Device(name); ok && other.host == host && on.Whole == whole.Path {
				w.refuse(host, gate, "its partition "+name+" is named too", "a disk or its partitions, not both",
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
