package boot

import (
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// access finds what keeps pxrun from examining the loader. Nothing else can be said of it unless ok.
func (s State) access() (f findings, ok bool) {
	lost := s.provePartitions()
	switch l := s.loader; {
	case l.has("esp"):
		for _, uuid := range l.facts["esp"] {
			if !l.isReadable(uuid) {
				f.add(major.Note, "esp:"+uuid, "the EFI system partition "+uuid+" cannot be read and gets no new kernel",
					"if its disk was replaced, set up the new disk with proxmox-boot-tool format and init, then run proxmox-boot-tool clean")
			}
		}
		if len(lost) > 0 {
			return append(f, lost...), false
		}
		return append(f, l.proveNoneSkipped()...), true
	case len(lost) > 0:
		return lost, false
	case l.has("uefi") && !l.has("mounted") && l.has("fstab") && !l.foreign():
		f.repair("boot:mount", "/boot/efi is not mounted, so GRUB updates are not written to the EFI system partition", major.Repair{
			Summary: "mount /boot/efi", Script: "mountpoint -q /boot/efi || mount /boot/efi", Revert: "! mountpoint -q /boot/efi || umount /boot/efi",
		})
	case l.has("uefi") && !l.has("mounted") && !l.foreign():
		f.add(major.Decision, "boot:esp", "the node boots by UEFI, and /boot/efi is neither mounted nor in /etc/fstab", "add the EFI system partition to /etc/fstab and mount it")
	case l.has("uefi") && l.grubFolder() == "", !l.has("uefi") && !s.has("grub-pc"):
		f.add(major.Decision, "boot:loader", "the node does not boot through its GRUB package or proxmox-boot-tool",
			"check that the node's boot loader finds new kernels")
	default:
		return nil, true
	}
	return f, false
}

// systemdBoot removes the package whose scripts install systemd-boot on their own. In Debian 12 it also holds bootctl, which
// proxmox-boot-tool may need; in Debian 13 that is in systemd-boot-tools.
func (s State) systemdBoot() (f findings) {
	r := major.Repair{Summary: "remove the unused package systemd-boot", Script: aptGet + "remove systemd-boot", Revert: install("systemd-boot").Script, Apt: true}
	switch {
	case !s.has("systemd-boot"):
		return nil
	case !s.loader.needsSystemdBoot():
	case s.loader.has("esp") && s.has("systemd-boot-tools"):
		r.Script = "apt-mark manual systemd-boot-efi systemd-boot-tools && " + r.Script + " && proxmox-boot-tool reinit"
		r.Script += " && proxmox-boot-tool refresh" // reinit drops the pin
	default:
		return nil
	}
	f.repair("boot:systemd-boot", "the package systemd-boot can take over the EFI system partition when it is upgraded", r)
	return f
}

// bootOrder finds a systemd-boot that has put itself ahead of the GRUB in use.
func (l loader) bootOrder() (f findings) {
	if l.triesFirst(l.systemdBootFile()) && l.onESP(l.systemdBootFile()) != "" {
		f.add(major.Decision, "boot:order", "the firmware will try systemd-boot first, although the node was booted by GRUB", "put GRUB first with efibootmgr -o")
	}
	return f
}

func (s State) surveyLoader() findings {
	l := s.loader
	f, ok := s.access()
	// The plan must also list the repairs that follow once the ESP is mounted.
	unmounted := !ok && f[0].Kind == major.Fixable
	if !ok && !unmounted {
		return f
	}
	f = slices.Concat(f, s.systemdBoot(), l.bootOrder(), l.proveStartedPartition())
	switch {
	case l.has("esp"):
	case l.has("uefi"):
		grub := l.platform().grubPackage
		if (unmounted || l.onESP(l.removableFile()) != "") && !l.has("removable") {
			file := "EFI/BOOT/BOOT" + strings.ToUpper(l.platform().suffix)
			const set = "echo '%s grub2/force_efi_extra_removable boolean %t' | debconf-set-selections"
			f.repair("boot:removable", "GRUB's packages do not update "+file+".EFI, which the firmware may start", major.Repair{
				Summary: "let GRUB update its copy in EFI/BOOT",
				Script:  "[ ! -e /boot/efi/" + file + ".efi ] || " + fmt.Sprintf(set, grub, true),
				Revert:  fmt.Sprintf(set, grub, false),
			})
		}
		if !s.has(grub) {
			f.repair("boot:grub-efi", "the node boots by UEFI, and without "+grub+" GRUB updates are not written to the EFI system partition", s.installEFIGrub())
		}
	case l.has("lost"):
		f.add(major.Blocker, "boot:disks", "grub-pc is set to write to "+list(l.facts["lost"])+", which does not exist: its upgrade would fail", "dpkg-reconfigure grub-pc")
	case !l.has("disk"):
		f.add(major.Decision, "boot:disks", "grub-pc has no install disk configured, so its upgrade fails or leaves the old GRUB", "dpkg-reconfigure grub-pc")
	}
	return f
}

func (s State) installEFIGrub() major.Repair {
	grub := s.loader.platform().grubPackage
	r := install(grub)
	if s.has("grub-pc") {
		r.Summary = "replace grub-pc by " + grub
		r.Script = aptGet + "install " + grub
		r.Revert = aptGet + "install grub-pc"
	}
	return r
}

func (s State) proveLoader() findings {
	l, next := s.loader, s.Next()
	f, ok := s.access()
	if !ok {
		return f
	}
	f = slices.Concat(f, l.bootOrder(), l.proveStartedPartition())
	if s.newSystemd() {
		f = append(f, s.systemdBoot()...)
	}
	switch {
	case l.has("esp"):
		return append(f, s.proveCopies()...)
	case l.has("uefi"):
		f = append(f, l.proveEFIGrub()...)
	case !l.modulesCurrent("i386-pc"):
		f.add(major.Decision, "boot:grub", "the installed version of GRUB has not been written to the disks", "dpkg-reconfigure grub-pc")
	}
	if menu := l.facts["menu"]; !slices.Contains(menu, "vmlinuz-"+next) || !slices.Contains(menu, "initrd.img-"+next) {
		f.repair("boot:menu", "GRUB's menu is missing kernel "+next+" or its initramfs", major.Repair{Summary: "update GRUB's menu", Script: "update-grub"})
	}
	return f
}

// proveEFIGrub compares contents, since the package's script ignores a failure of grub-install. The repair leaves the firmware's
// boot order alone: a hoster's rescue system may depend on it.
func (l loader) proveEFIGrub() (f findings) {
	var stale []string
	folder := l.grubFolder()
	command := l.grubInstall(folder)
	if !l.imageCurrent(l.efi(folder + "/grub")) {
		stale = append(stale, "EFI/"+folder)
	}
	if l.onESP(l.removableFile()) != "" {
		command = append(command, "--force-extra-removable")
		if !l.imageCurrent(l.removableFile()) && !l.imageCurrent(l.efi("boot/grub")) { // the second, if the first is shim
			stale = append(stale, "EFI/BOOT")
		}
	}
	if len(stale) > 0 {
		f.repair("boot:grub", "the GRUB in "+list(stale)+" is not the installed version", major.Repair{Summary: "write GRUB to the EFI system partition", Script: shellescape.QuoteCommand(command)})
	}
	return f
}

func (l loader) grubInstall(folder string) []string {
	return []string{"grub-install", "--target=" + l.platform().grubTarget, "--bootloader-id=" + folder, "--no-nvram"}
}
