package guestconf

import (
	"cmp"
	"slices"
)

// Passed is a disk or a LUN that was passed to a VM. A restore cannot write to it, and makes a volume of its data.
type Passed struct {
	Slot, Device string
	// Storage takes the volume.
	Storage string
	// Declared says that the guest's task still names the device.
	Declared bool
	option   string
}

// housePassed finds a storage for each passed disk that has none: that of the guest's largest volume, or else the spare
// one. Proxmox VE would take "local", which seldom holds disks.
func (r *Restoration) housePassed(volumes []newVolumeOf, want Want, to Redirect) {
	allocates := func(storage string) bool { return storage != "" && !slices.Contains(to.LUNs, storage) }
	largest := newVolumeOf{to: cmp.Or(to.Spare, "local"), size: -1}
	for _, v := range volumes {
		if allocates(v.to) && v.size > largest.size {
			largest = v
		}
	}
	for i, v := range volumes {
		if !allocates(v.to) {
			volumes[i].to = largest.to
		}
		if allocates(v.from) {
			continue
		}
		option := r.Config.Next[v.slot]
		device := r.Config.volume(v.slot, option)
		r.Passed = append(r.Passed, Passed{
			Slot: v.slot, Device: device, Storage: volumes[i].to, Declared: want.wishes[v.slot].volume == device,
			option: option,
		})
	}
}

// Reattach gives the guest its device back after the restore. The volume stays, unused.
func (r *Restoration) Reattach(p Passed) {
	r.Then[p.Slot], r.Config.Next[p.Slot] = p.option, p.option
	delete(r.Moves, p.Slot)
}
