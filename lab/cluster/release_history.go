package cluster

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// milestone is what differs from the previous milestone, from one version of pve-manager on.
type milestone struct {
	manager, kernel string
	packages        map[string]string
}

// before91 is how Proxmox VE 9.0 differs from 9.1, by the dates in the packages' changelogs.
var before91 = milestone{"9.0.0", "6.14.8-2", map[string]string{
	"pve-cluster": "9.0.6", "libpve-cluster-perl": "9.0.6", "libpve-common-perl": "9.0.9", "libpve-storage-perl": "9.0.13", "libpve-access-control": "9.0.3",
	"pve-container": "6.0.9", "pve-docs": "9.0.8", "pve-firewall": "6.0.3", "pve-ha-manager": "5.0.4", "pve-qemu-kvm": "10.0.2-4", "qemu-server": "9.0.16",
}}

// late84 is what the updates of Proxmox VE 8.4 have brought.
var late84 = milestone{"8.4.14", "6.8.12-13", map[string]string{
	"pve-cluster": "8.1.2", "libpve-cluster-perl": "8.1.2", "libpve-common-perl": "8.3.4", "libpve-storage-perl": "8.3.8", "libpve-access-control": "8.2.4", "zfsutils-linux": "2.2.8-pve1",
	"pve-container": "5.3.3", "pve-docs": "8.4.1", "pve-firewall": "5.1.2", "pve-ha-manager": "4.0.8", "pve-qemu-kvm": "9.2.0-7", "qemu-server": "8.4.5",
}}

// last84 is the final state of Proxmox VE 8, by the packages' changelogs. Its kernel is a lower bound.
var last84 = milestone{"8.4.21", "6.8.12-13", map[string]string{
	"pve-cluster": "8.1.3", "libpve-cluster-perl": "8.1.3", "libpve-common-perl": "8.3.8", "pve-container": "5.3.5", "pve-docs": "8.4.2", "qemu-server": "8.4.10",
}}

// after91 are the later milestones, oldest first. Those of 9.2 come from the packages' changelogs, the dependencies of
// pve-manager, and published output of pveversion. Of 9.3 only pve-manager and the kernel are known: its other packages
// are the newest that were seen with 9.2, so they are lower bounds.
var after91 = []milestone{
	{"9.2.0", "7.0.2-6", map[string]string{
		"pve-cluster": "9.1.5", "libpve-cluster-perl": "9.1.5", "libpve-common-perl": "9.1.12", "libpve-storage-perl": "9.1.5", "libpve-access-control": "9.1.1",
		"pve-container": "6.1.10", "pve-docs": "9.2.2", "pve-ha-manager": "5.2.4", "pve-qemu-kvm": "11.0.0-4", "qemu-server": "9.1.15", "zfsutils-linux": "2.4.2-pve1",
		"pve-firewall": "6.0.5", // assumed: between those of 9.1 and 9.3
	}},
	{"9.2.6", "7.0.6-2", map[string]string{
		"pve-cluster": "9.1.6", "libpve-cluster-perl": "9.1.6", "libpve-common-perl": "9.1.21", "libpve-storage-perl": "9.1.7", "pve-ha-manager": "5.2.5", "qemu-server": "9.2.1",
	}},
	{"9.2.11", "7.0.14-14", map[string]string{"libpve-common-perl": "9.2.1", "qemu-server": "9.2.6"}},
	{"9.3.0", "7.0.14-30", map[string]string{
		"proxmox-kernel-helper": "9.2.1", "corosync": "3.2.0-pve1", "libcorosync-common4": "3.2.0-pve1", "libpve-common-perl": "9.2.3", "pve-container": "6.1.14",
		"pve-docs": "9.2.13", "pve-firewall": "6.0.6", "pve-qemu-kvm": "11.1.3-1", "qemu-server": "9.2.15", "zfsutils-linux": "2.4.4-pve1",
		"pve-ha-manager": "5.2.7", // pve-manager depends on it
	}},
}

// applyHistory turns the packages of 8.4.0 or 9.1 into those of the release's own version.
func (r *Release) applyHistory() {
	later := after91
	if r.Major() == 8 {
		later = []milestone{late84, last84}
	} else if !r.Has("pve-manager", "9.1.0") {
		r.apply(before91)
	}
	for _, m := range later {
		if r.Has("pve-manager", m.manager) {
			r.apply(m)
		}
	}
}

func (r *Release) apply(m milestone) {
	previous := r.KernelPackage()
	r.Kernel = m.kernel + "-pve"
	for i, p := range r.Packages {
		if version, ok := m.packages[p.Name]; ok {
			r.Packages[i].Version = version
		} else if p == previous {
			r.Packages[i] = r.KernelPackage()
		}
	}
}

// KernelPackage is the meta package of the kernel that the release was installed with.
func (r Release) KernelPackage() Package {
	version := strings.TrimSuffix(r.Kernel, "-pve")
	return Package{"proxmox-kernel-" + version[:strings.LastIndexByte(version, '.')], version}
}

// Has reports whether a package of the release is installed in this version or a newer one.
func (r Release) Has(name, since string) bool {
	return slices.ContainsFunc(r.Packages, func(p Package) bool { return p.Name == name && machine.CompareVersions(p.Version, since) >= 0 })
}
