package guestconf

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/guest"
)

var wholeDevices = []string{"hostpci", "usb", "virtiofs", "dev", "nameserver", "searchdomain", "args"}

// Undeclared names the interfaces and drives of a guest that a task lacks, and the properties that it lacks of the
// others. It leaves out what no task can hold, what pxrun itself gives a new device, and the known keys.
func Undeclared(have Config, want Want, known ...string) (found []string) {
	_, leftOut := Declare(have)
	leftOut = append(leftOut, known...)
	c := &comparison{have: have, want: want}
	for _, key := range inSlotOrder(have.Next) {
		if _, declared := want.raw[key]; isRaw(key) && !declared && !slices.Contains(leftOut, key) {
			found = append(found, describeOption(have.Kind, key, strings.Join(have.rawLines(key), "; ")))
			continue
		}
		f := formatOf(have.Kind, key)
		p := f.parse(have.Next[key])
		device := f.nic || f.drive || family(key) == "ipconfig"
		onlyPresence := slices.Contains(wholeDevices, family(key))
		implied := family(key) == "unused" || (want.cloudInit && isCloudInit(p[f.bare]))
		if (!device && !onlyPresence) || implied || len(p) == 0 || slices.Contains(leftOut, key) {
			continue
		}
		w, declared := want.wishes[key]
		if !declared && key != "rootfs" {
			found = append(found, describeOption(have.Kind, key, have.Next[key]))
			continue
		}
		if onlyPresence || w.gone() || w.whole || w.cdrom || fixedProperties[key] != "" {
			continue
		}
		for _, name := range sorted(p) {
			_, set := w.props[name]
			identity := name == f.bare || slices.Contains([]string{"size", "format", "macaddr", "name"}, name)
			usual := cmp.Or(givenAtCreation(have.Kind, key)[name], f.unset[name])
			asUsual := c.same(key, name, p[name], usual) || c.same(key, name, p[name], f.unset[name])
			if !set && !identity && !asUsual && !slices.Contains(leftOut, key+"."+name) {
				found = append(found, name+"="+p[name]+" on "+key)
			}
		}
	}
	return found
}

// describeOption omits a value that may hide a password, because reports are mailed.
func describeOption(kind guest.Kind, key, value string) string {
	if guest.IsFreeText(kind, key) {
		return key
	}
	return key + " (" + value + ")"
}

// VolumeNames are the names of a guest's disks without their storages, by slot. Unused ones are among them.
func VolumeNames(have Config) map[string]string {
	names := map[string]string{}
	for key, value := range have.Next {
		f := formatOf(have.Kind, key)
		if !f.drive || f.parse(value)["media"] == "cdrom" {
			continue
		}
		if volume := have.volume(key, value); storageOf(volume) != "" {
			names[key] = volume[strings.LastIndexAny(volume, ":/")+1:]
		}
	}
	return names
}

// UnknownVolumes names the disks that have taken the place of known ones, and the unknown ones that no block of a task
// could hold, such as unused disks.
func UnknownVolumes(have Config, known map[string]string) (found []string) {
	names := VolumeNames(have)
	_, leftOut := Declare(have)
	for _, key := range inSlotOrder(names) {
		disk := key + " (" + have.volume(key, have.Next[key]) + ")"
		switch {
		case names[key] == known[key]:
		case known[key] != "":
			found = append(found, disk+", where known_volumes has "+known[key])
		case family(key) == "unused", slices.Contains(leftOut, key):
			found = append(found, disk)
		}
	}
	return found
}

// givenAtCreation are the properties that a new device may get without being asked to.
func givenAtCreation(kind guest.Kind, key string) properties {
	switch name := family(key); {
	case name == "net":
		return properties{"bridge": "vmbr0"}
	case name == "mp":
		return properties{"backup": "1"}
	case kind == guest.VM && (name == "scsi" || name == "virtio"):
		return properties{"discard": "1", "iothread": "1"}
	case kind == guest.VM && (name == "sata" || name == "ide"):
		return properties{"discard": "1"}
	}
	return nil
}
