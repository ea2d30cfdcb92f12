// Package releases lists the releases of Proxmox VE and Ceph that the lab simulates. It is independent of pxrun's own table,
// so that a mistake in either table shows in tests. Do not change it while a lab runs.
package releases

import (
	"strconv"
	"strings"
)

// PVERelease is a major version of Proxmox VE.
type PVERelease struct {
	Major         int
	Suite, Debian string
	Kernel, Hash  string
	// Minors has the version of pve-manager that each minor release stands for.
	Minors map[string]string
	// InstallerCeph is the release in the installer's apt sources.
	InstallerCeph string
	// UsualCeph is the major version of Ceph in a ready-made cluster.
	UsualCeph string
	// UpgradePVE and UpgradeCeph are the versions that a major upgrade from this release installs.
	UpgradePVE, UpgradeCeph string
	// Packages are in the order of pveversion. Package cluster adds the history of their updates.
	Packages []struct{ Name, Version string }
}

// CephRelease is a major version of Ceph.
type CephRelease struct {
	Major      int
	Name, Hash string
	// Versions and Updates have the package version and a later one, by the major version of Proxmox VE.
	Versions, Updates map[int]string
	// Since and Default are the versions of pve-manager from which pveceph offers the release, and selects it by default.
	// In between, the release is a preview, unless Stable ends that earlier.
	Since, Stable, Default string
}

// Ceph follows PVE/Ceph/Releases.pm and the changelog of pve-manager, oldest first.
var Ceph = []CephRelease{
	{Major: 17, Name: "quincy", Hash: "f1b8fa2b5c0f0f0a7c2d3ad32bf1f4b9d90dbf47", Versions: map[int]string{8: "17.2.8-pve2"}},
	{Major: 18, Name: "reef", Hash: "e7ad5345525c7aa95470c26863873b581076945d", Versions: map[int]string{8: "18.2.4-pve3"}},
	{
		Major: 19, Name: "squid", Hash: "2f03f1cd83e5d40cdf1393cb64a662a8e8bb07c6",
		Versions: map[int]string{8: "19.2.1-pve3", 9: "19.2.3-pve2"}, Updates: map[int]string{8: "19.2.3-pve1", 9: "19.2.4-pve1"},
	},
	{
		Major: 20, Name: "tentacle", Hash: "b5b5b2c1e1d6c5a4e9fd62ad5aa9e5d6f6ab4c11", Since: "9.1.5", Default: "9.1.13",
		Versions: map[int]string{9: "20.2.0-pve1"}, Updates: map[int]string{9: "20.2.4-pve1"},
	},
	{ // The hash and the package versions are invented.
		Major: 21, Name: "umbrella", Hash: "7c1d0e5a9b3f4c2d8e6a1b0f5d4c3e2a19876b54", Since: "9.2.23", Stable: "9.2.35",
		Versions: map[int]string{9: "21.2.0-pve1"}, Updates: map[int]string{9: "21.2.1-pve1"},
	},
}

// PVE has the packages of 8.4.0 and 9.1, oldest first.
var PVE = []PVERelease{
	{
		Major: 8, Suite: "bookworm", Debian: "12", Kernel: "6.8.12-9-pve", Hash: "2a5fa54a8503f96d",
		Minors:        map[string]string{"8.4": "8.4.14"},
		InstallerCeph: "quincy", UsualCeph: "19", UpgradePVE: "9.3", UpgradeCeph: "19.2.6-pve1",
		Packages: []struct{ Name, Version string }{
			{"proxmox-kernel-helper", "8.1.1"},
			{"proxmox-kernel-6.8", "6.8.12-9"},
			{"corosync", "3.1.9-pve1"},
			{"libcorosync-common4", "3.1.9-pve1"},
			{"libknet1", "1.30-pve2"},
			{"libpve-common-perl", "8.3.1"},
			{"libpve-cluster-perl", "8.1.0"},
			{"libpve-storage-perl", "8.3.6"},
			{"libpve-access-control", "8.2.2"},
			{"pve-cluster", "8.1.0"},
			{"pve-container", "5.2.6"},
			{"pve-docs", "8.4.0"},
			{"pve-firewall", "5.1.1"},
			{"pve-ha-manager", "4.0.7"},
			{"pve-qemu-kvm", "9.2.0-5"},
			{"qemu-server", "8.3.12"},
			{"zfsutils-linux", "2.2.7-pve2"},
		},
	},
	{
		Major: 9, Suite: "trixie", Debian: "13", Kernel: "6.17.2-1-pve", Hash: "4c8a2cd41b7a5a56",
		Minors:        map[string]string{"9.0": "9.0.3", "9.1": "9.1.8", "9.2": "9.2.11", "9.3": "9.3.1"},
		InstallerCeph: "squid", UsualCeph: "19",
		Packages: []struct{ Name, Version string }{
			{"proxmox-kernel-helper", "9.0.4"},
			{"proxmox-kernel-6.17", "6.17.2-1"},
			{"corosync", "3.1.9-2+deb13u1"},
			{"libcorosync-common4", "3.1.9-2+deb13u1"},
			{"libknet1t64", "1.31-1"},
			{"libpve-common-perl", "9.1.1"},
			{"libpve-cluster-perl", "9.1.2"},
			{"libpve-storage-perl", "9.1.0"},
			{"libpve-access-control", "9.0.4"},
			{"pve-cluster", "9.1.2"},
			{"pve-container", "6.1.2"},
			{"pve-docs", "9.1.1"},
			{"pve-firewall", "6.0.4"},
			{"pve-ha-manager", "5.2.0"},
			{"pve-qemu-kvm", "10.1.2-4"},
			{"qemu-server", "9.1.6"},
			{"zfsutils-linux", "2.3.4-pve1"},
		},
	},
}

// PVEOf returns the release of a version, or the zero value.
func PVEOf(version string) PVERelease {
	return find(PVE, func(r PVERelease) bool { return hasMajor(version, r.Major) })
}

// OnSuite returns the release that is based on a Debian suite, or the zero value.
func OnSuite(suite string) PVERelease {
	return find(PVE, func(r PVERelease) bool { return r.Suite == suite })
}

// CephOf returns the release of a version, or the zero value.
func CephOf(version string) CephRelease {
	return find(Ceph, func(r CephRelease) bool { return hasMajor(version, r.Major) })
}

func hasMajor(version string, major int) bool {
	return strings.HasPrefix(version+".", strconv.Itoa(major)+".")
}

func find[T any](rows []T, matches func(T) bool) (none T) {
	for _, row := range rows {
		if matches(row) {
			return row
		}
	}
	return none
}
