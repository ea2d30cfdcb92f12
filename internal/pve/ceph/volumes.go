package ceph

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// ParseVolumes reads the output of ceph-volume lvm list --format json: for each OSD the volumes that it is made of.
func ParseVolumes(text []byte) ([]Volume, error) {
	var raw map[string][]struct {
		Devices []string          `json:"devices"`
		Path    string            `json:"lv_path"`
		Raw     string            `json:"path"` // all that a database on a bare partition has
		Type    string            `json:"type"`
		Tags    map[string]string `json:"tags"`
	}
	if err := json.Unmarshal(text, &raw); err != nil {
		return nil, fmt.Errorf("ceph-volume lvm list: %w", err)
	}
	var out []Volume
	for name, parts := range raw {
		id, err := strconv.Atoi(name)
		if err != nil || id < 0 {
			continue
		}
		for _, p := range parts {
			part := map[string]string{"block": "block", "db": "block.db", "wal": "block.wal"}[p.Type]
			if part == "" {
				continue
			}
			v := Volume{OSD: id, Part: part, FSID: p.Tags["ceph.cluster_fsid"], Class: p.Tags["ceph.crush_device_class"]}
			if path := cmp.Or(p.Path, p.Raw); path != "" {
				v.Paths = append(v.Paths, path)
			}
			v.Paths = append(v.Paths, p.Devices...)
			out = append(out, v)
		}
	}
	slices.SortFunc(out, func(a, b Volume) int {
		if a.OSD != b.OSD {
			return a.OSD - b.OSD
		}
		return len(a.Part) - len(b.Part)
	})
	return out, nil
}

func (v Volume) liesOn(d *Disk) bool {
	return slices.ContainsFunc(v.Paths, func(p string) bool { return d.holds(p) || d.holds(mapperPath(p)) })
}

// OSDsOn lists the ids of the OSDs that have a part on a disk, and for each the parts, in order.
func (n *Node) OSDsOn(d *Disk) map[int][]string {
	out := map[int][]string{}
	for _, v := range n.Volumes {
		if v.liesOn(d) {
			out[v.OSD] = lists.AppendNew(out[v.OSD], v.Part)
		}
	}
	return out
}

// DiskOf returns the disk or partition that was given for a part of an OSD. A partition without LVM was cut from
// its disk by the tool that made the OSD.
func (n *Node) DiskOf(osd int, part string) (*Disk, bool) {
	for i := range n.Disks {
		for _, p := range n.Disks[i].Partitions() {
			if p.FS == "LVM2_member" && slices.Contains(n.OSDsOn(p)[osd], part) {
				return p, true
			}
		}
		if slices.Contains(n.OSDsOn(&n.Disks[i])[osd], part) {
			return &n.Disks[i], true
		}
	}
	return nil, false
}

// VolumeOn returns the volume that holds a part of an OSD on a disk or partition; nil if the part is not on that device.
func (n *Node) VolumeOn(device string, osd int, part string) (volume *Disk) {
	if on, ok := n.Device(device); ok {
		for _, d := range on.All() { // the innermost comes last
			if slices.Contains(n.OSDsOn(d)[osd], part) {
				volume = d
			}
		}
	}
	return volume
}
