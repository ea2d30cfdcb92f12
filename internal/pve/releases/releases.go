// Package releases lists the releases of Proxmox VE and Ceph that pxrun knows.
package releases

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Release is a major version. It can be upgraded only to the next one.
type Release struct {
	Major int
	Name  string // for Proxmox VE, the Debian suite
	End   string // the last day of support, if announced

	// The other fields describe Ceph.
	PVE   []int
	ARM64 bool
	// From these versions of pve-manager on, the release is installable, no longer a preview, and the default.
	Since, Stable, Default string
	// From is the oldest version that can be upgraded to the release. Without it, pxrun does not make that upgrade.
	From string
}

// Table is sorted by age.
type Table []Release

// PVE follows the support table in Proxmox's FAQ.
var PVE = Table{
	{Major: 8, Name: "bookworm", End: "2026-08-31"},
	{Major: 9, Name: "trixie"},
}

// Ceph has End from docs.ceph.com/en/latest/releases, From from the upgrade guides in Proxmox's wiki,
// and the rest from pve-manager's changelog and PVE/Ceph/Releases.pm.
var Ceph = Table{
	{Major: 17, Name: "quincy", End: "2025-01-13", PVE: []int{8}},
	{Major: 18, Name: "reef", End: "2026-03-20", PVE: []int{8}, Since: "8.0.6", From: "17.2.6-pve1"},
	{Major: 19, Name: "squid", End: "2026-10-31", PVE: []int{8, 9}, Since: "8.2.8", Stable: "8.3.0", From: "18.2.4-pve3"},
	{Major: 20, Name: "tentacle", End: "2027-06-01", PVE: []int{9}, ARM64: true, Since: "9.1.5", Stable: "9.1.13", Default: "9.1.13", From: "19.2.3-pve3"},
	// Its upgrade needs steps that pxrun lacks, such as a pause of the autoscaler.
	{Major: 21, Name: "umbrella", PVE: []int{9}, ARM64: true, Since: "9.2.23", Stable: "9.2.35"},
}

// Newer follows such a version in messages.
const Newer = " is newer than the releases known to pxrun"

// Of is zero for an unknown release.
func (t Table) Of(major int) Release {
	return lists.First(t, func(r Release) bool { return r.Major == major })
}

// Named is zero for an unknown release.
func (t Table) Named(name string) Release {
	return lists.First(t, func(r Release) bool { return r.Name == name })
}

// Last is the newest major version.
func (t Table) Last() int { return t[len(t)-1].Major }

// Names lists the names.
func (t Table) Names() []string {
	return lists.Map(t, func(r Release) string { return r.Name })
}

// CephUpgrades lists the releases to which pxrun upgrades Ceph.
func CephUpgrades() []string {
	return lists.Filter(Ceph, func(r Release) bool { return r.From != "" }).Names()
}

// CephOn lists what Proxmox VE offers. An unknown major version counts as the nearest known one.
func CephOn(major int, arm64 bool) []string {
	major = min(max(major, PVE[0].Major), PVE.Last())
	return lists.Filter(Ceph, func(r Release) bool { return slices.Contains(r.PVE, major) && (r.ARM64 || !arm64) }).Names()
}
