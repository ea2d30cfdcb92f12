package guestconf

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Undeclared names the interfaces and drives of a guest that a task lacks, and the properties that it lacks of the
// others. It leaves out what no task can hold, and what pxrun itself gives a new device.
func Undeclared(have Config, want Want) (found []string) {
	_, leftOut := Declare(have)
	c := &comparison{have: have, want: want}
	for _, key := range inSlotOrder(have.Next) {
		f := formatOf(have.Kind, key)
		p := f.parse(have.Next[key])
		device := f.nic || f.drive || family(key) == "ipconfig"
		onlyPresence := slices.Contains([]string{"hostpci", "usb", "virtiofs", "dev", "nameserver", "searchdomain"}, family(key))
		implied := family(key) == "unused" || (want.cloudInit && isCloudInit(p[f.bare]))
		if (!device && !onlyPresence) || implied || len(p) == 0 || slices.Contains(leftOut, key) {
			continue
		}
		w, declared := want.wishes[key]
		if !declared && key != "rootfs" {
			found = append(found, key+" ("+have.Next[key]+")")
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

// UnusedDisks names the volumes that a guest owns and does not use.
func UnusedDisks(have Config) (found []string) {
	for _, key := range inSlotOrder(have.Next) {
		if family(key) == "unused" {
			found = append(found, key+" ("+have.Next[key]+")")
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
