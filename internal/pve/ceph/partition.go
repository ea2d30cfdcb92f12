package ceph

import (
	"slices"
	"strings"
)

const forZFS = "ZFS"

// partitionUses are the types of partitions that are in use without any signature (reference §8.3).
var partitionUses = map[string]string{
	"21686148-6449-6e6f-744e-656564454649": "the BIOS boot loader",
	"c12a7328-f81f-11d2-ba4b-00a0c93ec93b": "the EFI boot loader",
	"6a945a3b-1dd2-11b2-99a6-080020736631": "the reserve of a ZFS disk",
	"6a898cc3-1dd2-11b2-99a6-080020736631": forZFS,
	"516e7cba-6ecf-11d6-8ff8-00022d09712b": forZFS,
	"0x5":                                  "logical partitions",
	"0xf":                                  "logical partitions",
	"0x85":                                 "logical partitions",
}

// IsPartition reports whether the device is a partition.
func (d *Disk) IsPartition() bool { return d.Whole != "" }

// Partitions lists those of a disk.
func (d *Disk) Partitions() []*Disk {
	var all []*Disk
	for i := range d.Below {
		if d.Below[i].Type == "part" {
			all = append(all, &d.Below[i])
		}
	}
	return all
}

// adoptPartitions gives the partitions what lsblk says only of their disk.
func (d *Disk) adoptPartitions() {
	for _, p := range d.Partitions() {
		p.Whole, p.Serial, p.Model = d.Path, d.Serial, d.Model
		p.inArray = d.FS == "mpath_member" || strings.HasSuffix(d.FS, "_raid_member")
	}
}

// boundPartition lists why a partition cannot be wiped apart from the rest of its disk.
func (d *Disk) boundPartition() []string {
	var out []string
	if use := partitionUses[d.PartType]; use != "" && use != forZFS {
		out = append(out, d.Name+" is reserved for "+use)
	}
	if d.inArray {
		out = append(out, d.Whole+" is part of a RAID or multipath device")
	}
	if d.IsPartition() && slices.ContainsFunc(d.Below, func(b Disk) bool { return b.Type != "lvm" }) {
		out = append(out, d.Name+" is in use by "+d.Below[0].Name)
	}
	return out
}

// Device is Disk, but finds partitions too.
func (n *Node) Device(name string) (*Disk, bool) {
	for i := range n.Disks {
		for _, p := range n.Disks[i].Partitions() {
			if p.is(name) || p.is(n.Links[name]) {
				return p, true
			}
		}
	}
	return n.Disk(name)
}
