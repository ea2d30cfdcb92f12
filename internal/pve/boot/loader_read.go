package boot

import (
	_ "embed"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// loaderScript lists the partitions of proxmox-boot-tool with fsck.fat, on which that tool's package depends. The tool's own
// "status" mounts them for writing, and removes the mount point that the kernel hook uses.
//
//go:embed loader.sh
var loaderScript string

//go:embed copies.sh
var copiesScript string

// loaderRead compares the kernels on the partitions with those in /boot: by size, or inFull by content.
func loaderRead(inFull bool) frame.Read {
	if !inFull {
		return script("boot_loader", "in_full=\n"+copiesScript+entriesScript+loaderScript)
	}
	r := script("boot_loader", "in_full=yes\n"+copiesScript+entriesScript+loaderScript)
	r.Seconds = 300 // the system may be on a slow memory card
	return r
}

// loader is how the firmware gets to a kernel.
type loader struct {
	facts
	// sums are checksums by path, in lower case: FAT ignores case.
	sums map[string]string
	// started is the firmware's entry that has started the node, and order are the entries that it will try at the next boot.
	started entry
	order   []entry
}

var (
	grubKernel    = lazy.Compile(`^/vmlinuz-([^/]+)$`)
	systemdKernel = lazy.Compile(`(?i)^/EFI/proxmox/[^/]+/vmlinuz-([^/]+)$`)
)

func parseLoader(text string) loader {
	l := loader{facts: parseFacts(text), sums: map[string]string{}}
	for _, uuid := range l.facts["unusable"] { // proxmox-boot-tool skips a partition that it cannot mount
		delete(l.facts, "file:"+uuid)
	}
	for _, line := range l.facts["sum"] {
		sum, file, _ := strings.Cut(line, "  ")
		l.sums[strings.ToLower(file)] = sum
	}
	l.order, l.started = parseEntries(l.facts["firmware"])
	return l
}

func (l loader) onESP(file string) string { return l.sums["/boot/efi/efi/"+file] }

func (l loader) bySystemdBoot() bool {
	return strings.Contains(l.last("started"), "systemd-boot") || l.started.file == l.systemdBootFile()
}

// isReadable reports whether a partition of proxmox-boot-tool can be read. That of a dead disk cannot.
func (l loader) isReadable(uuid string) bool { return l.has("file:" + uuid) }

// kernelsOn lists the kernels of a partition for the loader in use: with the key "file:" all, with "differs:" those that are
// not whole. A former loader's kernels may still be there.
func (l loader) kernelsOn(key, uuid string) (kernels []string) {
	grub, systemd := l.holds(uuid, "/grub"), l.holdsSystemdBoot(uuid)
	if !grub && !systemd {
		return nil
	}
	image := grubKernel
	if systemd && (!grub || l.bySystemdBoot()) {
		image = systemdKernel
	}
	for _, file := range l.facts[key+uuid] {
		if m := image.FindStringSubmatch(file); m != nil {
			kernels = append(kernels, m[1])
		}
	}
	return kernels
}

// holds reports whether a partition of proxmox-boot-tool has a file or folder.
func (l loader) holds(uuid, name string) bool {
	return slices.ContainsFunc(l.facts["file:"+uuid], func(file string) bool { return strings.EqualFold(file, name) })
}

func (l loader) holdsSystemdBoot(uuid string) bool { return l.holds(uuid, "/loader/loader.conf") }

// needsSystemdBoot reports whether systemd-boot starts the node, or any of its partitions.
func (l loader) needsSystemdBoot() bool {
	return l.bySystemdBoot() || (l.has("uefi") && slices.ContainsFunc(l.facts["esp"], l.holdsSystemdBoot))
}

// foreign reports whether the firmware has started something other than GRUB.
func (l loader) foreign() bool {
	if started := l.last("started"); started != "" && !strings.Contains(started, "GRUB") {
		return true
	}
	return l.started.file != "" && !slices.Contains([]string{l.efi("shim"), l.efi("grub"), l.efi("boot")}, path.Base(l.started.file))
}

// grubFolder is where on the ESP the node's GRUB is; "" if another loader starts the node.
func (l loader) grubFolder() string {
	if l.foreign() {
		return ""
	}
	if folder, file := path.Split(l.started.file); file != "" && file != l.efi("boot") && folder != "boot/" {
		return path.Clean(folder)
	}
	for _, folder := range []string{"proxmox", "debian"} {
		if l.onESP(l.efi(folder+"/grub")) != "" {
			return folder
		}
	}
	return ""
}

// modulesCurrent reports whether /boot/grub has the modules of the installed package.
func (l loader) modulesCurrent(platform string) bool {
	sum := l.sums["/boot/grub/"+platform+"/modinfo.sh"]
	return sum != "" && sum == l.sums["/usr/lib/grub/"+platform+"/modinfo.sh"]
}

// imageCurrent reports whether a file on the ESP is the package's signed image, or the one that was built with the current modules.
func (l loader) imageCurrent(file string) bool {
	sum := l.onESP(file)
	target := l.platform().grubTarget
	signed := l.sums[l.efi("/usr/lib/grub/"+target+"-signed/grub")+".signed"]
	return sum != "" && l.modulesCurrent(target) && (sum == signed || sum == l.sums["/boot/grub/"+target+"/core.efi"])
}
