package patch

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// This file decides whether a machine's updates fit on its disks. No package manager counts an initramfs, which a script builds.

// demand is what updates need.
type demand struct {
	// files is the most bytes that the packages' own files take beyond the present ones.
	files int64
	// kernels is how many kernels are added.
	kernels int
	// rebuildsInitramfs says that an initramfs is written again, beside its old version.
	rebuildsInitramfs bool
}

// disk is the file system of a folder. free is negative if it is unknown.
type disk struct {
	mount string
	free  int64
}

// usualKernel stands in for a kernel and its initramfs where none can be measured.
const usualKernel = 100 << 20

func (a answer) lackOfSpace(updates []Package) *Obstacle {
	if len(updates) == 0 || !a.has("free") {
		return nil
	}
	disks, d, boot := parseDisks(a.sections["free"]), a.manager.demand(a, updates), parseBootFiles(a.sections["boot-files"])
	kernels := int64(d.kernels) * cmp.Or(boot.kernel, usualKernel)
	var rebuilt int64
	if d.rebuildsInitramfs {
		rebuilt = boot.initramfs
	}
	if opt, usr := disks["/opt"], disks["/usr"]; opt.mount != usr.mount { // The sizes do not say where a package's files go.
		d.files = max(d.files-max(opt.free, 0), 0)
	}
	needs := map[string]int64{}
	for _, part := range []struct {
		folder string
		bytes  int64
	}{{"/usr", d.files}, {"/boot", (kernels + rebuilt) * 11 / 10}, {"/boot/efi/loader/entries", kernels}, {"/efi/loader/entries", kernels}} {
		on, exists := disks[part.folder]
		switch needs[on.mount] += part.bytes; {
		case !exists || part.bytes == 0:
		case on.free < 0:
			return &Obstacle{Unresolved, "the free space of " + part.folder + " cannot be read"}
		case on.free < needs[on.mount]:
			return &Obstacle{DiskFull, fmt.Sprintf("%s has %s free, and the updates need %s; %s",
				on.mount, packages.Bytes(on.free), packages.Bytes(needs[on.mount]), a.manager.adviseSpace(boot.count))}
		}
	}
	return nil
}

// adviseSpace names the removal of old kernels only if that would remove one. apt and dnf keep two.
func (m manager) adviseSpace(kernels int) string {
	if kernels <= 2 || m.removesOldKernels == "" {
		return "free up space, or enlarge that file system"
	}
	return "to remove old kernels, run in the machine: " + m.removesOldKernels
}

// parseDisks reads lines that have a folder, and then its row of df -Pk.
func parseDisks(text string) map[string]disk {
	disks := map[string]disk{}
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) == 0 {
			continue
		}
		disks[f[0]] = disk{free: -1}
		if i := slices.IndexFunc(f, func(word string) bool { return strings.HasSuffix(word, "%") }); i > 0 {
			disks[f[0]] = disk{strings.Join(f[i+1:], " "), max(number(f[i-1]), 0) << 10}
		}
	}
	return disks
}

// bootFiles has the number of kernels in /boot, and the sizes of the largest kernel with its initramfs, and of that initramfs.
type bootFiles struct {
	count             int
	kernel, initramfs int64
}

// parseBootFiles reads lines such as "12000000 /boot/vmlinuz-6.12.57-amd64". A rescue image has all drivers, and is built only once.
func parseBootFiles(text string) (b bootFiles) {
	sizes := map[string]int64{}
	for line := range strings.Lines(text) {
		size, file, _ := strings.Cut(strings.TrimSpace(line), " /boot/")
		sizes[file] = number(size)
	}
	for file, image := range sizes {
		if version, isKernel := strings.CutPrefix(file, "vmlinuz-"); isKernel && !strings.Contains(version, "rescue") {
			initramfs := max(sizes["initrd.img-"+version], sizes["initramfs-"+version+".img"], sizes["initramfs-"+version])
			b = bootFiles{b.count + 1, max(b.kernel, image+initramfs), max(b.initramfs, initramfs)}
		}
	}
	return b
}

var aptKernel = lazy.Compile(`^(?:linux-image-(?:unsigned-)?\d|(?:proxmox|pve)-kernel-\d.*-pve)`)

// aptDemand adds the largest replaced package to the growth, because dpkg deletes a package's old files after it has unpacked the new ones.
func aptDemand(a answer, updates []Package) (d demand) {
	oldSizes := config.ParsePairs(a.sections["old-sizes"], " ")
	var replaced int64
	for record := range strings.SplitSeq(a.sections["new-sizes"], "\n\n") {
		fields := config.ParsePairs(record, ":")
		size, old := number(fields["Installed-Size"])<<10, number(oldSizes[fields["Package"]+":"+fields["Architecture"]])<<10
		d.files, replaced = d.files+max(size-old, 0), max(replaced, min(size, old))
	}
	d.files += replaced
	builders := lists.Map(strings.Fields(a.sections["initramfs-builders"]), func(file string) string {
		name, _, _ := strings.Cut(strings.TrimSuffix(path.Base(file), path.Ext(file)), ":")
		return name
	})
	for _, p := range updates {
		switch isKernel := aptKernel.MatchString(p.Name); {
		case isKernel && p.From == "":
			d.kernels++
		case isKernel, slices.Contains(builders, p.Name):
			d.rebuildsInitramfs = true
		}
	}
	return d
}

// apkTotal matches the size of all packages after the simulated upgrade.
var apkTotal = lazy.Compile(`(?m)^OK: ([\d.]+) (B|KiB|MiB|GiB) in `)

// apkDemand counts no kernel, because Alpine replaces the kernel of a flavour.
func apkDemand(a answer, updates []Package) (d demand) {
	if m := apkTotal.FindStringSubmatch(a.sections["plan"]); m != nil {
		total, _ := strconv.ParseFloat(m[1], 64) // Anything but a number counts as 0.
		d.files = int64(total * float64(map[string]int64{"B": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30}[m[2]]))
		for size := range strings.FieldsSeq(a.sections["old-sizes"]) {
			d.files = max(d.files-number(size), 0)
		}
	}
	d.rebuildsInitramfs = slices.ContainsFunc(updates, func(p Package) bool {
		flavour, isLinux := strings.CutPrefix(p.Name, "linux-")
		return p.Name == "mkinitfs" || isLinux && strings.Contains(a.sections["boot-files"], " /boot/vmlinuz-"+flavour+"\n")
	})
	return d
}

var dnfKernel = lazy.Compile(`^kernel(?:-(?:64k|16k|debug|rt|uek|lt|ml))?-core$`)

// dnfDemand subtracts the kernels that dnf removes, because it builds the new initramfs after that.
func dnfDemand(a answer, updates []Package) demand {
	isKernel := func(p Package) bool { return dnfKernel.MatchString(p.Name) }
	removed := lists.Filter(dnfTransaction(a.sections["plan"], "Removing"), isKernel)
	return demand{kernels: max(len(lists.Filter(updates, isKernel))-len(removed), 0)}
}

// number returns 0 for anything but a number.
func number(text string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return n
}
