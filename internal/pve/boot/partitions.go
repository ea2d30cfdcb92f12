package boot

import (
	_ "embed"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/major"
)

// partitionsScript finds boot partitions that no longer exist. It mounts nothing, since status runs it too.
//
//go:embed partitions.sh
var partitionsScript string

// provePartitions finds a node that has no boot partition left.
func (s State) provePartitions() (f findings) {
	const setUp = "set up the boot partition of each system disk with proxmox-boot-tool format and proxmox-boot-tool init"
	isESP := func(entry string) bool { return strings.HasPrefix(entry, "/boot/efi ") }
	absent := slices.Concat(s.system["absent"], s.system["absent-optional"])
	var cause, fix string
	switch l := s.loader; {
	case s.system.has("esp-missing") && !s.system.has("esp-present"):
		cause = "all partitions of proxmox-boot-tool are missing: " + list(s.system["esp-missing"])
		fix = setUp + ", then run proxmox-boot-tool clean"
	case l.has("esp") && !slices.ContainsFunc(l.facts["esp"], l.hasLoaderOn):
		cause = "no boot loader for this node can be read on " + list(l.facts["esp"])
		fix = setUp
	case s.system.has("esp-unlisted"):
		cause = "/etc/kernel/proxmox-boot-uuids lists no partition"
		fix = setUp + "; if the node does not use proxmox-boot-tool, delete the empty file"
	case s.system.has("esp-from-fstab") && slices.ContainsFunc(absent, isESP):
		cause = "the device that /etc/fstab mounts on /boot/efi does not exist"
		fix = "mount an EFI system partition on /boot/efi, correct /etc/fstab, and run grub-install"
	default:
		return nil
	}
	f.add(major.Decision, "boot:esp", "the node has no usable boot partition, because "+cause, fix)
	return f
}

// hasLoaderOn reports whether a partition has a boot loader that the firmware can start. A BIOS can start only GRUB.
func (l loader) hasLoaderOn(uuid string) bool {
	return l.holds(uuid, "/grub") || (l.has("uefi") && l.holdsSystemdBoot(uuid))
}
