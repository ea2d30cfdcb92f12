package boot

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// Ahead is what will be installed before the restart.
type Ahead struct {
	Packages, Kernel, Grub bool
	// Image is the newest kernel among the packages, if that is known. Headers says that its headers are among them.
	Image   string
	Headers bool
	// Drivers says that the packages may change the DKMS modules of the next boot in another way.
	Drivers bool
	// Unsure says that newer package lists may add a kernel.
	Unsure bool
	// Repin says that an outdated default of the boot loader is repaired before the restart.
	Repin bool
}

var (
	// anyHost are the findings that hold on a host without Proxmox VE too.
	anyHost = lazy.Compile(`^(kernel:|boot:incomplete$|passphrase:|fstab:|btrfs:|ssh:|` +
		`unread:(udevadm|fsck)|nic:.*:renamed$|network:(pending|unapplied)$)`)
	// beforeInit are the findings that do not concern a container, whose boot begins with its init.
	beforeInit = lazy.Compile(`^(kernel|boot):`)
	// reinstalled are the findings that an installation makes or removes.
	reinstalled = lazy.Compile(`^(dpkg$|boot:(menu|grub)$|crypttab:|initramfs:)`)
	// unchanged are the findings with which the node has booted before, or which name a risk that nothing can test.
	unchanged = lazy.Compile(`^(boot:(loader|systemd-boot)|network:manager|initramfs:links|nic:[^:]*)$`)

	headersPackage = lazy.Compile(`^(proxmox-default-headers|pve-headers|(proxmox|pve)-headers-\d+\.\d+)$`)
)

// Restart judges an ordinary restart. It has the proofs of the major upgrade, but only what will be different at this
// boot stands against it, and everything can be decided.
func (s State) Restart(ahead Ahead) []Proof {
	repins := ahead.Repin && s.LoaderOutdated()
	if repins {
		s.Boot = s.Repinned()
	}
	willRefresh := repins || ahead.Kernel || ahead.Drivers
	proofs := s.Proofs()
	for i, p := range proofs {
		proofs[i].Findings = nil
		for _, f := range p.Findings {
			switch {
			case !s.has("pve-manager") && !s.holdsOnAnyHost(f.Name):
				continue
			case s.system.has("container") && len(s.Kernels) == 0 && beforeInit.MatchString(f.Name):
				continue
			case s.loader.has("esp") && (f.Name == missingCopy || f.Name == incompleteCopy):
				if willRefresh && f.Kind == major.Fixable {
					continue
				}
			case ahead.Packages && reinstalled.MatchString(f.Name):
				continue
			case ahead.Packages && strings.HasPrefix(f.Name, "kernel:") && s.Pin+s.OneShotPin == "":
				continue
			case strings.HasPrefix(f.Name, "dkms:") && (ahead.Drivers || s.bootsNewKernel(ahead)):
				continue
			case s.bootsAnyway(f.Name):
				f.Kind = major.Note
				if f.Repair != nil {
					f.Advice, f.Repair = "the module boot_ready can "+f.Repair.Summary, nil
				}
			}
			f.Kind = min(f.Kind, major.Decision)
			proofs[i].Findings = append(proofs[i].Findings, f)
		}
	}
	return append(proofs,
		Proof{"updates", "the node can still boot after the updates", "dkms status; efibootmgr -v; findmnt /boot/efi", s.withoutGuesses(s.foresee(ahead))},
		Proof{"Ceph", "no unfinished upgrade of Ceph", "ceph versions; dpkg-query -W ceph-base", s.proveCeph()})
}

func (s State) holdsOnAnyHost(finding string) bool {
	return anyHost.MatchString(finding) || (finding == "boot:esp" && !s.bootsAnyway(finding))
}

// bootsAnyway reports whether the node comes back in spite of a finding.
func (s State) bootsAnyway(finding string) bool {
	switch l := s.loader; finding {
	case "boot:esp": // the firmware can also start a partition that is not mounted
		return len(s.provePartitions()) == 0
	case "boot:mount", "boot:grub":
		return !slices.Contains(s.system["edited"], "grub") || finding == "boot:grub" && l.startsCurrentGrub()
	case otherESP: // its loader and kernels stay as they were at the last boot
		if l.has("esp") {
			return s.Next() == s.Running
		}
		return !slices.Contains(s.system["edited"], "grub")
	case "boot:menu": // it starts the kernel that runs now
		half := slices.Contains(l.facts["menu"], "vmlinuz-"+s.Next())
		return !half && slices.Contains(s.Kernels, s.Running) && l.lists(s.Running)
	}
	return unchanged.MatchString(finding)
}

// foresee finds, under the same names, what the proofs would find only after the installation.
func (s State) foresee(ahead Ahead) (f findings) {
	f = s.foreseeDrivers(ahead)
	if ahead.Kernel && s.system.has("esp-empty-list") {
		f.add(major.Note, "boot:pins", "a rollback could not select the old kernel, because "+kernel.EmptyList+" disables pins",
			kernel.EmptyListFix)
	}
	outdatesESP := ahead.Kernel && s.loader.has("esp") || ahead.Grub && !s.loader.has("esp") && !s.loader.foreign()
	if outdatesESP && s.has("pve-manager") && s.bootsAnyway(otherESP) {
		f = append(f, s.loader.proveStartedPartition()...)
	}
	if !ahead.Grub || !s.has("pve-manager") {
		return f
	}
	for _, one := range s.surveyLoader() {
		switch {
		case one.Name == "boot:mount":
		case one.Name == "boot:grub-efi", one.Name == "boot:disks", one.Name == "boot:removable" && s.loader.startsRemovable():
			one.Name = "boot:grub"
		default:
			continue
		}
		one.Kind = min(one.Kind, major.Decision)
		f = append(f, one)
	}
	return f
}

// startsRemovable reports whether the firmware has started EFI/BOOT. An entry for a whole disk names no file.
func (l loader) startsRemovable() bool {
	return l.started.file == "" || path.Dir(l.started.file) == "boot"
}

// startsCurrentGrub reports whether the copy of GRUB that the firmware starts is the installed one.
func (l loader) startsCurrentGrub() bool {
	if l.startsRemovable() {
		return l.imageCurrent(l.removableFile()) || l.imageCurrent(l.efi("boot/grub"))
	}
	return l.imageCurrent(l.efi(l.grubFolder() + "/grub"))
}

// lists reports whether the GRUB in /boot can start a kernel.
func (l loader) lists(kernel string) bool {
	return slices.Contains(l.facts["menu"], "vmlinuz-"+kernel) && slices.Contains(l.facts["menu"], "initrd.img-"+kernel)
}

// cephRead asks the monitors from a node that has daemons. If they are silent, the gates of Ceph refuse.
var cephRead = script("boot_ceph", ceph.IfDaemons+ceph.Script(ceph.Seconds, ceph.Ask("", "versions"))+" 2>/dev/null")

func (s State) proveCeph() (f findings) {
	installed := s.installed["ceph-base"]
	if half := s.cephVersions.Unfinished(installed); half.To != "" && half.From != ceph.ReleaseOf(installed) {
		f.add(major.Decision, "ceph:release", half.String()+": a reboot would start daemons in the wrong order", half.Remedy())
	}
	return f
}

// PendingReads are the reads of Pending. What costs time is read only if its files have changed since the boot.
func PendingReads() []frame.Read {
	return []frame.Read{
		script("boot_staged", stagedScript), sharedRead,
		ifNetworkEdited("boot_network", networkScript), ifNetworkEdited("boot_cards", cardsScript),
	}
}

// ifNetworkEdited is a read that prints nothing unless the network's files have changed since the boot.
func ifNetworkEdited(name, text string) frame.Read {
	const condition = editedFunc + "edited " + interfaceFiles + " /etc/systemd/network /etc/systemd/network/* " +
		"/usr/local/lib/systemd/network /usr/local/lib/systemd/network/* /var/lib/dpkg/info/udev.list || exit 0\n"
	r := script(name, condition+text)
	r.SameAs = script(name, text).Command
	return r
}

// Pending finds what stands against a restart, but for boot loader, drivers and hooks: those are too slow to poll.
func Pending(answers frame.Answers, kernels packages.Boot) ([]major.Finding, error) {
	s, err := parse(answers, PendingReads())
	if err != nil {
		return nil, err
	}
	s.Boot = kernels
	found := slices.Concat(s.proveKernel(), s.cardFindings(false), s.network.findings(), s.network.sdn(s.network.has("commits")),
		s.provePartitions(), s.proveSystem())
	return slices.DeleteFunc(s.withoutGuesses(found), func(f major.Finding) bool { return f.Kind == major.Note || s.bootsAnyway(f.Name) }), nil
}
