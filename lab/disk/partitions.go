package disk

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

var (
	partitionID   = regexp.MustCompile(`^(.+)-part(\d+)$`)
	partitionName = regexp.MustCompile(`^(?:((?:s|v|xv)d[a-z]+)|(nvme\d+n\d+)p)(\d+)$`)
)

// partitionUses is what Proxmox makes of a partition by its type alone.
var partitionUses = map[string]string{
	"BIOS boot": "BIOS boot", "EFI System": "EFI", "Linux LVM": "LVM",
	"Solaris /usr & Apple ZFS": "ZFS", "Solaris reserved 1": "ZFS reserved",
}

// partition returns the disk and the number of a spec that names a partition. The number is 0 for a disk.
func (s Spec) partition() (whole Spec, number int) {
	whole = Spec{Size: 2 * mib, Rotational: s.Rotational}
	var digits string
	if m := partitionID.FindStringSubmatch(s.ID); m != nil {
		whole.ID, digits = m[1], m[2]
	}
	if m := partitionName.FindStringSubmatch(s.Device); m != nil {
		whole.Device, digits = m[1]+m[2], m[3]
	}
	number, _ = strconv.Atoi(digits) // 0 without any
	return whole, number
}

// names reports whether another spec has this one's name.
func (s Spec) names(other Spec) bool {
	if s.ID != "" {
		return s.ID == other.ID
	}
	return s.Device == other.Device
}

// splitPartitions parts the specs of partitions from those of disks, and adds the disks that they imply.
func splitPartitions(specs []Spec) (disks, partitions []Spec) {
	for _, s := range specs {
		if _, number := s.partition(); number > 0 {
			partitions = append(partitions, s)
		} else {
			disks = append(disks, s)
		}
	}
	for _, s := range partitions {
		if whole, _ := s.partition(); !slices.ContainsFunc(disks, whole.names) {
			disks = append(disks, whole)
		}
	}
	return disks, partitions
}

// addNamedPart makes the partition of a spec. Its disk grows to hold it.
func (d *Disks) addNamedPart(s Spec) {
	whole, number := s.partition()
	on := lists.First(d.disks, func(x *device) bool { return whole.names(x.spec) })
	if slices.ContainsFunc(on.parts, func(p *block) bool { return p.partnum == number }) {
		return
	}
	if on.table == "" {
		d.label(on)
	}
	d.fillBlock(d.addPartAt(on, number, cmp.Or(s.Size, defaultSize), "", "Linux filesystem"), s.Content)
	needed := int64(2 * mib)
	for _, p := range on.parts {
		needed += p.size
	}
	on.size = max(on.size, needed)
}

// retype changes the type of a device if it is a partition.
func (b *block) retype(kind string) {
	if b.partnum > 0 {
		b.kind = kind
	}
}
