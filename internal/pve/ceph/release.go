package ceph

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
)

// releases are the names of Ceph's major versions that Proxmox VE ships (reference §0).
var releases = map[int]string{17: "quincy", 18: "reef", 19: "squid", 20: "tentacle"}

// ReleaseOf is the name of the release of a package's version such as "19.2.3-pve2"; "" if it is not known.
func ReleaseOf(version string) string { return releases[pve.Major(version)] }

// newestMajor is the last of the releases.
const newestMajor = 20

// TooNew reports whether a version belongs to a later release than pxrun knows.
func TooNew(version string) bool { return pve.Major(version) > newestMajor }

// Chooser is implemented by the arguments of a task that can name a release of Ceph.
type Chooser interface {
	// ChosenRelease is "" if the task names none.
	ChosenRelease() string
	// ChosenRepository is "" if the task names none.
	ChosenRepository() string
}

// arm64 is that architecture as uname names it. Proxmox builds Ceph for it from tentacle on (PVE/Ceph/Releases.pm).
const arm64 = "aarch64"

// Offered are the releases that pveceph install knows on a major version of Proxmox VE, oldest first. arch is what
// uname -m says; "" stands for any.
func Offered(major int, arch string) []string {
	switch {
	case major <= 0:
		return nil
	case arch == arm64:
		return []string{"tentacle"}
	case major < 9:
		return []string{"quincy", "reef", "squid"}
	}
	return []string{"squid", "tentacle"}
}

// DefaultRelease is the one that every supported release of Proxmox VE can install on amd64.
const DefaultRelease = "squid"

// ReleaseFor is the release for a site that names none, given the versions of Ceph's daemons and of its client on the nodes: that of the
// daemons, else the oldest that exists for their architectures unless a client is newer, since apt would not downgrade it.
// It is "" for a release that is not known here.
func ReleaseFor(daemons, clients []string, archs ...string) string {
	if len(daemons) > 0 {
		return ReleaseOf(daemons[0])
	}
	release := DefaultRelease
	if slices.Contains(archs, arm64) {
		release = "tentacle"
	}
	for _, version := range clients {
		if TooNew(version) {
			return ""
		}
		release = max(release, ReleaseOf(version)) // Ceph names its releases in alphabetical order
	}
	return release
}

func manager(since string) pve.Feature { return pve.Feature{Package: "pve-manager", Since: since} }

// What pveceph install can do, by the version of pve-manager (its debian/changelog and PVE/Ceph/Releases.pm, read at 8.4 and 9.2.11).
var (
	// Installable says from when a release is known, Stable from when it is no longer a technology preview.
	Installable = map[string]pve.Feature{"reef": manager("8.0.6"), "squid": manager("8.2.8"), "tentacle": manager("9.1.5")}
	Stable      = map[string]pve.Feature{"squid": manager("8.3.0"), "tentacle": TentacleByDefault}

	TentacleByDefault = manager("9.1.13")
	ManualRepository  = manager("9.0.11")
)

// RepositoryOf is the component of the first source of Ceph that is switched on: "enterprise", "no-subscription" or "test"; ""
// if there is none.
func RepositoryOf(files pve.SourceFiles) string {
	for _, s := range files.Sources() {
		if !s.Enabled || !strings.HasPrefix(s.Product(), "ceph-") {
			continue
		}
		for _, component := range []string{"enterprise", "no-subscription", "test"} {
			if slices.Contains(s.Components, component) {
				return component
			}
		}
	}
	return ""
}
