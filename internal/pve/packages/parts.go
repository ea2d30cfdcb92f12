package packages

import (
	"slices"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// UpgradeJob is the name of the detached job that runs apt-get dist-upgrade.
const UpgradeJob = "upgrade"

// Select returns some of Reads, by name.
func Select(names ...string) []frame.Read {
	return slices.DeleteFunc(Reads(), func(r frame.Read) bool { return !slices.Contains(names, r.Name) })
}

// AtLeast reports whether a version is not older than another. The version "", of a missing package, is older than any.
func AtLeast(version, least string) bool {
	return version != "" && pve.CompareVersions(version, least) >= 0
}

// MakesNode reports whether a host stops being a Proxmox VE node without this package.
func MakesNode(name string) bool { return slices.Contains(nodePackages, name) }

// Complaint is the reason in the output of an apt-get that has failed.
func Complaint(output []byte) string { return complaint(string(output)) }
