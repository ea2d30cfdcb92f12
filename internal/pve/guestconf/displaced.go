package guestconf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Vacant are the empty slots of a guest in which a task makes a new volume.
func (w Want) Vacant(have Config) []string {
	return slices.DeleteFunc(sorted(w.wishes), func(key string) bool {
		d := w.wishes[key]
		return !formatOf(w.Kind, key).drive || d.gone() || d.cdrom || d.volume != "" || have.latest(key) != ""
	})
}

// Drops reports whether a task empties a slot.
func (w Want) Drops(key string) bool { return w.wishes[key].gone() }

// Names reports whether a block of the task says what becomes of a volume.
func (w Want) Names(volume string) bool {
	return slices.ContainsFunc(sorted(w.wishes), func(key string) bool { return SameVolume(w.wishes[key].volume, volume) })
}

// SameVolume compares volume IDs. That of a linked clone may or may not have its base in it.
func SameVolume(a, b string) bool {
	return a == b || storageOf(a) != "" && storageOf(a) == storageOf(b) &&
		guest.Volume{File: a}.Name() == guest.Volume{File: b}.Name()
}

// Displaced finds the volumes that may have been in a vacant slot, and says where each is. stored are the sizes of the
// volumes that storages have under the guest's ID. A disk in a slot of the clone's source was inherited, and not moved there.
func (w Want) Displaced(have Config, slot string, stored map[string]int64, source ...guest.Volume) map[string]string {
	found := map[string]string{}
	for volume := range stored {
		found[volume] = "is not attached to the guest"
	}
	for _, values := range []map[string]string{have.Current, have.Next} {
		for _, key := range sorted(values) {
			if !formatOf(w.Kind, key).drive {
				continue
			}
			volume := have.volume(key, values[key])
			maps.DeleteFunc(found, func(other, _ string) bool { return SameVolume(volume, other) })
			inherited := slices.ContainsFunc(source, func(v guest.Volume) bool { return v.Key == key && !v.Detached && !v.CDROM })
			if family(key) == "unused" {
				found[volume] = "is detached, as " + key
			} else if !inherited && w.moved(have, slot, key) {
				found[volume] = fmt.Sprintf("is attached as %s, which the task does not declare", key)
			}
		}
	}
	// Only an EFI disk or a TPM's state is as small as a storage's rounding.
	small := fixedProperties[slot] != "" || w.wishes[slot].Size != "" && w.wishes[slot].Size.bytes() <= rounding
	maps.DeleteFunc(found, func(volume, _ string) bool {
		return w.Names(volume) || stored[volume] > 0 && small != (stored[volume] <= rounding)
	})
	return found
}

// moved reports whether the disk at key looks like the one that the task declares for slot. A config has no history, so
// this is a guess from paths and the usual order of disks. A size rules nothing out: the disk or the task may have grown.
func (w Want) moved(have Config, slot, key string) bool {
	f, d := formatOf(w.Kind, key), w.wishes[slot]
	p, size := f.parse(have.latest(key)), guest.ParseSize(have.size(key))
	switch _, declared := w.wishes[key]; {
	case declared, p["media"] == "cdrom", key == "rootfs", fixedProperties[key]+fixedProperties[slot] != "":
		return false
	case w.Kind == guest.CT:
		return strings.Trim(p["mp"], "/") == strings.Trim(d.props["mp"], "/")
	case storageOf(p["file"]) == "":
		return false
	case key == have.systemDisk():
		return slot == family(slot)+"0"
	}
	// A task that declares none of the guest's disks may add one behind them.
	adds := !slices.ContainsFunc((&comparison{have: have}).disks(), func(key string) bool { return w.wishes[key].Size != "" })
	earlier := family(key) == family(slot) && cmp.Or(cmp.Compare(len(key), len(slot)), cmp.Compare(key, slot)) < 0
	return !adds || !earlier || size >= d.Size.bytes() && size-d.Size.bytes() < rounding
}

// systemDisk is the disk that a VM boots from.
func (c Config) systemDisk() string {
	disks := (&comparison{have: c}).disks()
	order := slices.Concat(split(formatOf(guest.VM, "boot").parse(c.Next["boot"])["order"]), disks)
	return lists.First(order, func(key string) bool { return slices.Contains(disks, key) })
}
