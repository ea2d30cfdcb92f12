package boot

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// Proof is one condition of a successful boot. It holds if it has no findings but notes.
type Proof struct {
	Subject string
	// Claim is what is true if it holds.
	Claim    string
	Look     string // the command that shows it
	Findings []major.Finding
}

// Proofs judges the next boot with the packages that are installed now. Repairs are in the order in which they must be made.
func (s State) Proofs() []Proof {
	next, network := s.Next(), append(s.network.findings(), s.network.sdn(s.network.has("commits"))...)
	if s.newSystemd() {
		network = append(network, s.network.frr()...)
	}
	proofs := []Proof{
		{"dpkg", "all packages are configured", "dpkg --audit", s.provePackages()},
		{"kernel", "kernel " + next + " and its initramfs are in /boot", "ls -l /boot; proxmox-boot-tool kernel list", s.proveKernel()},
		{"boot loader", "the boot loader is in place and lists kernel " + next, "proxmox-boot-tool status; efibootmgr -v; findmnt /boot/efi", s.proveLoader()},
		{"NIC names", "udev keeps the names of the NICs in use (" + cmp.Or(list(s.usedCards()), "none") + ")", "udevadm test-builtin net_id /sys/class/net/NAME; ls /etc/systemd/network",
			append(s.cardFindings(series(next) != series(s.Running)), s.proveLinkFiles()...)},
		{"networking", "the network comes up with the configuration that is in use", "systemctl is-enabled networking; ifquery -c -a", network},
		{"system", "mounts and services start at boot, and the host name does not change",
			"findmnt --verify; systemctl list-unit-files; cat /etc/hostname; sshd -t", s.proveSystem()},
	}
	if len(s.drivers) > 0 {
		proofs = append(proofs, Proof{"DKMS", "all DKMS modules are installed for kernel " + next, "dkms status", s.proveDrivers()})
	}
	if s.system.has("encrypted") {
		proofs = append(proofs, Proof{"crypttab", "systemd can open the volumes of /etc/crypttab", "dpkg -l systemd-cryptsetup", s.proveCrypttab()})
	}
	for i := range proofs {
		proofs[i].Findings = s.withoutGuesses(proofs[i].Findings)
	}
	if len(s.unread) > 0 {
		proofs = append(proofs, Proof{"unread output", forms.Want, s.unread[0].Look(), s.unreadFindings()})
	}
	return proofs
}

// series is "6.8" for the kernel 6.8.12-4-pve.
func series(kernel string) string {
	parts := strings.SplitN(kernel, ".", 3)
	return strings.Join(parts[:min(2, len(parts))], ".")
}

func (s State) provePackages() (f findings) {
	if n := len(s.unfinished); n > 0 {
		f.add(major.Blocker, "dpkg", fmt.Sprintf("dpkg has not finished with %s, such as %s", packages.Count(n), list(s.unfinished[:min(n, 5)])), "dpkg --configure -a")
	}
	return f
}

func (s State) proveKernel() (f findings) {
	switch next := s.Next(); {
	case next == "":
		f.add(major.Decision, "kernel:missing", "/boot has no kernel", "mount /boot, or install proxmox-default-kernel")
	case !slices.Contains(s.Kernels, next):
		f.add(major.Decision, "kernel:missing", "the pinned kernel "+next+" is not in /boot", "proxmox-boot-tool kernel unpin")
	case !slices.Contains(s.Initramfs, next) || slices.Contains(s.system["empty"], next):
		word := shellescape.Quote(next)
		f.repair("kernel:initramfs", "kernel "+next+" has no initramfs", major.Repair{Summary: "build the initramfs of " + next, Script: "update-initramfs -c -k " + word})
	case s.LoaderOutdated():
		f.repair("kernel:default", s.Deviation(), major.Repair{Summary: "update the boot loader's default", Script: s.repinScript()})
	case !slices.Contains(s.Kernels, s.Running):
		f.add(major.Note, "kernel:fallback", "the running kernel "+s.Running+" is no longer in /boot, so the node cannot fall back to it", "")
	}
	return f
}

// repinScript writes the pin to the boot loader. Without EFI system partitions, refresh alone does nothing.
func (s State) repinScript() string {
	const pin, refresh = "proxmox-boot-tool kernel pin ", "proxmox-boot-tool refresh"
	switch {
	case s.OneShotPin != "":
		return pin + shellescape.Quote(s.OneShotPin) + " --next-boot && " + refresh
	case s.Pin != "":
		return pin + shellescape.Quote(s.Pin) + " && " + refresh
	}
	return refresh
}

func (s State) rebuildInitramfs() string {
	return "update-initramfs -u -k " + shellescape.Quote(s.Next())
}

func (s State) proveCrypttab() (f findings) {
	if s.newSystemd() && !s.has("systemd-cryptsetup") {
		f.repair("crypttab:systemd-cryptsetup", "systemd-cryptsetup is missing, but is needed to unlock "+list(s.system["encrypted"])+" at boot", install("systemd-cryptsetup"))
	}
	return f
}
