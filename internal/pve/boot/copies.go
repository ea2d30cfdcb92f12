package boot

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// The findings about the kernels on the partitions of proxmox-boot-tool. The firmware may start any of the partitions.
const (
	missingCopy    = "boot:menu"
	incompleteCopy = "boot:incomplete"
)

var refreshCopies = major.Repair{Summary: "copy the kernels to the EFI system partitions", Script: "proxmox-boot-tool refresh"}

// partitions sorts the readable partitions into those that proxmox-boot-tool refresh writes, and those that it skips without
// failing. Once the tool has met GRUB on one partition, it expects GRUB on all later ones.
func (l loader) partitions() (refreshed, skipped []string) {
	needsGrub := !l.has("uefi")
	for _, uuid := range lists.Filter(l.facts["esp"], l.isReadable) {
		needsGrub = needsGrub || l.holds(uuid, l.efi("/EFI/proxmox/grub"))
		if l.holds(uuid, "/grub") || (!needsGrub && len(l.kernelsOn("file:", uuid)) > 0) {
			refreshed = append(refreshed, uuid)
		} else {
			skipped = append(skipped, uuid)
		}
	}
	return refreshed, skipped
}

// initScript sets a partition up for proxmox-boot-tool, with the loader that the node uses.
func (l loader) initScript(device string) string {
	if l.bySystemdBoot() {
		return "proxmox-boot-tool init " + device
	}
	return "proxmox-boot-tool init " + device + " grub"
}

func (l loader) proveNoneSkipped() (f findings) {
	_, skipped := l.partitions()
	for _, uuid := range skipped {
		f.add(major.Decision, missingCopy, "the EFI system partition "+uuid+" gets no kernel, because it lacks this node's boot loader",
			l.initScript("/dev/disk/by-uuid/"+uuid))
	}
	return f
}

// proveCopies finds partitions on which a kernel of the next boot is missing or not whole.
func (s State) proveCopies() (f findings) {
	var lacking, differing []string
	needed := append(s.MayBoot(), s.Pin) // during an attempt, the pinned kernel is the fallback
	refreshed, _ := s.loader.partitions()
	for _, uuid := range refreshed {
		if !slices.Contains(s.loader.kernelsOn("file:", uuid), s.Next()) {
			lacking = append(lacking, uuid)
		}
		for _, kernel := range lists.Common(s.loader.kernelsOn("differs:", uuid), needed) {
			differing = append(differing, kernel+" on the EFI system partition "+uuid)
		}
	}
	if len(lacking) > 0 {
		f.repair(missingCopy, "kernel "+s.Next()+" is not on the EFI system partition "+list(lacking), refreshCopies)
	}
	if len(differing) > 0 {
		f.repair(incompleteCopy, "the image or initramfs of kernel "+list(differing)+
			" is incomplete or outdated; if the partition is full, free up space on it first", refreshCopies)
	}
	return f
}
