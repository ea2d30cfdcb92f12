package updates

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/releases"
)

// entry is a package with its versions in bookworm and trixie; "" where the suite does not have it.
type entry struct {
	name, bookworm, trixie string
	auto                   bool
}

// catalogue is a sample of a node's packages besides those of cluster.Release, with each kind of change between the suites. The
// versions of Proxmox's packages are assumed.
var catalogue = []entry{
	{"apt", "2.6.1", "3.0.3", false},
	{"base-files", "12.4+deb12u10", "13.8+deb13u2", false},
	{"bash", "5.2.15-2+b13", "5.2.37-2+b5", false},
	{"chrony", "4.3-2+deb12u3", "4.6.1-3", false},
	{"coreutils", "9.1-1", "9.7-3", false},
	{"dpkg", "1.21.23", "1.22.21", false},
	{"libc6", "2.36-9+deb12u10", "2.41-12", false},
	{"lvm2", "2.03.16-2", "2.03.31-2", false},
	{"openssh-client", "1:9.2p1-2+deb12u10", "1:10.0p1-7", false},
	{"openssh-server", "1:9.2p1-2+deb12u10", "1:10.0p1-7", false},
	{"perl-base", "5.36.0-7+deb12u3", "5.40.1-6", false},
	{"systemd", "252.36-1~deb12u1", "257.8-1~deb13u2", false},
	{"udev", "252.36-1~deb12u1", "257.8-1~deb13u2", false},
	{"libssl3", "3.0.20-1~deb12u2", "", false},
	{"libssl3t64", "", "3.5.1-1", true},
	{"libgnutls30", "3.7.9-2+deb12u7", "", true},
	{"libgnutls30t64", "", "3.8.9-3", true},
	{"python3", "3.11.2-1+b1", "3.13.5-1", true},
	{"python3-distutils", "3.11.2-3", "", true}, // removed without a successor
	{"libfuse3-3", "3.14.0-4", "", true},        // stays, no longer needed
	{"libfuse3-4", "", "3.17.2-3", true},
	{"ifupdown2", "3.2.0-1+pmx11", "3.3.0-1+pmx11", false},
	{"lxc-pve", "6.0.0-1", "6.0.5-3", true},
	{"lxcfs", "6.0.0-pve2", "6.0.4-pve1", true},
	{"proxmox-default-kernel", "1.1.0", "2.1.0", true},
	{"pve-firmware", "3.16-3", "3.18-3", true},
}

// depends are the dependencies that decide the course of the upgrade, some of them indirect on a real node. Compiled Perl modules
// tie Proxmox VE to one release of Debian.
var depends = map[string]map[string][]string{
	"bookworm": {
		"proxmox-ve":             {"pve-manager", "proxmox-default-kernel"},
		"proxmox-default-kernel": {"pve-firmware"},
		"pve-manager":            {"pve-cluster", "pve-container", "qemu-server"},
		"pve-cluster":            {"perl-base (<< 5.37)"},
		"pve-container":          {"lxc-pve", "pve-cluster"},
		"qemu-server":            {"pve-qemu-kvm", "pve-cluster"},
		"pve-qemu-kvm":           {"ceph-common", "libgnutls30"},
		"corosync":               {"libknet1"},
		"lxc-pve":                {"lxcfs"},
		"lxcfs":                  {"libfuse3-3"},
		"ifupdown2":              {"python3", "python3-distutils"},
		"python3-distutils":      {"python3 (<< 3.12)"},
		"openssh-server":         {"libssl3"},
	},
	"trixie": {
		"proxmox-ve":     {"pve-manager (>= 9)", "proxmox-default-kernel (>= 2)"},
		"pve-manager":    {"pve-cluster (>= 9)", "pve-container (>= 6)", "qemu-server (>= 9)"},
		"pve-cluster":    {"perl-base (>= 5.40)"},
		"pve-container":  {"lxc-pve", "pve-cluster (>= 9)"},
		"qemu-server":    {"pve-qemu-kvm (>= 10)", "pve-cluster (>= 9)"},
		"pve-qemu-kvm":   {"ceph-common (>= " + releases.OnSuite("bookworm").UpgradeCeph + ")", "libgnutls30t64"},
		"corosync":       {"libknet1t64"},
		"libknet1t64":    {"libssl3t64"},
		"lxc-pve":        {"lxcfs"},
		"lxcfs":          {"libfuse3-4"},
		"ifupdown2":      {"python3 (>= 3.13)"},
		"openssh-server": {"libssl3t64"},
		"perl-base":      {"libc6 (>= 2.38)"},
	},
}

// firmware are packages of Debian's component non-free-firmware. None is installed.
var firmware = []entry{
	{"intel-microcode", "3.20250812.1~deb12u1", "3.20250812.1~deb13u1", false},
	{"amd64-microcode", "3.20250311.1~deb12u1", "3.20250311.1", false},
	{"firmware-realtek", "20230210-5", "20250410-2", false},
}

// RivalFirmware stands for firmware of Debian that the pve-firmware of 8 tolerates and that of 9 does not. The conflict is assumed.
const RivalFirmware = "firmware-ath9k-htc"

var conflicts = map[string]map[string][]string{
	"bookworm": {"pve-firmware": {"firmware-realtek"}},
	"trixie":   {"pve-firmware": {"firmware-realtek", RivalFirmware}},
}

// installBookworm gives a node of Proxmox VE 8 the packages of its Debian.
func (n *Node) installBookworm(ctx context.Context) error {
	m := n.Machine
	for _, e := range catalogue {
		if e.bookworm != "" {
			m.Record(e.name, func(p *machine.Package) {
				p.Version, p.Auto, p.Conflicts, p.Suite = e.bookworm, e.auto, conflicts["bookworm"][e.name], "bookworm"
			})
		}
	}
	for name, list := range depends["bookworm"] {
		m.Record(name, func(p *machine.Package) { p.Depends = list })
	}
	if chrony, ok := m.Installed("chrony"); ok {
		m.Withdraw(chrony.Name)
		m.Offer(chrony)
	}
	return n.configureBookworm(ctx)
}

// publishTrixie fills the repositories of the next release.
func (n *Node) publishTrixie() error {
	current := releases.OnSuite("bookworm")
	next, err := cluster.ReleaseOf(current.UpgradePVE)
	if err != nil {
		return err
	}
	kernel := next.KernelPackage()
	n.publish(kernel.Name, kernel.Version, "trixie")
	n.publish("ceph", current.UpgradeCeph, "trixie")
	entries := slices.Clone(catalogue)
	for _, p := range next.Packages {
		entries = append(entries, entry{name: p.Name, trixie: p.Version})
	}
	for _, e := range entries {
		if e.trixie == "" || e.name == kernel.Name {
			continue
		}
		p := n.update(e.name, e.trixie, "trixie")
		p.Depends, p.Conflicts = depends["trixie"][e.name], conflicts["trixie"][e.name]
		if old, ok := strings.CutSuffix(e.name, "t64"); ok {
			p.Conflicts, p.Replaces, p.Provides = []string{old}, []string{old}, []string{old}
		}
		if e.name == "proxmox-default-kernel" {
			p.Depends = []string{"pve-firmware", kernel.Name}
		}
		n.Machine.Publish(n.withScripts(p, next))
	}
	for _, e := range firmware {
		for _, p := range []machine.Package{n.update(e.name, e.bookworm, "bookworm"), n.update(e.name, e.trixie, "trixie")} {
			p.Component = "non-free-firmware"
			n.Machine.Publish(p)
		}
	}
	return nil
}
