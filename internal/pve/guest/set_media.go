package guest

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
)

var (
	opticalBus = lazy.Compile(`^(ide|sata|scsi)[0-9]+$`)
	// isoVolume matches neither a disk nor a cloud-init drive, which has media=cdrom too.
	isoVolume = lazy.Compile(`^[a-zA-Z][a-zA-Z0-9._-]*:iso/[^/]+\.(?i:iso|img)$`)
)

// medium returns what a CD drive holds: an ISO volume or "none". It returns "" for any other drive.
func medium(drive string) string {
	parts := config.ParseProperties(drive, "file")
	file := cmp.Or(parts["file"], parts["volume"])
	if parts["media"] == "cdrom" && (file == "none" || isoVolume.MatchString(file)) {
		return file
	}
	return ""
}

// changesMedium reports whether an option only inserts or ejects an ISO, in a CD drive or an unused slot.
func (s Set) changesMedium(key string, d Detail) bool {
	if !opticalBus.MatchString(key) || medium(s[key]) == "" {
		return false
	}
	replaceable := func(drive string) bool { return drive == "" || medium(drive) != "" }
	return replaceable(d.Current[key]) && replaceable(d.Options[key])
}

// meansMedium reports whether an option would change a medium if it were written in full.
func (s Set) meansMedium(key string, d Detail) bool {
	drive := driveOf(key)
	inFull := Set{drive: s[key] + ",media=cdrom"}
	return !s.changesMedium(key, d) && inFull.changesMedium(drive, d)
}

// driveOf resolves the alias cdrom.
func driveOf(key string) string {
	if key == "cdrom" {
		return "ide2"
	}
	return key
}

// driveProperties reads a CD drive in any of its spellings, without the size that Proxmox VE adds.
func driveProperties(drive string) map[string]string {
	parts := config.ParseProperties(drive, "file")
	parts["file"] = medium(drive)
	delete(parts, "volume")
	delete(parts, "size")
	return parts
}
