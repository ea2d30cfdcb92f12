package ceph

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

// ReleaseOf is the name of the release of a package's version such as "19.2.3-pve2"; "" if it is not known.
func ReleaseOf(version string) string { return releases.Ceph.Of(pve.Major(version)).Name }

// TooNew reports whether a version belongs to a later release than pxrun knows.
func TooNew(version string) bool { return pve.Major(version) > releases.Ceph.Last() }

// Newer explains the refusal of such a version.
func Newer(version string) *module.Diagnosis {
	return &module.Diagnosis{Saw: "Ceph " + version + releases.Newer, Want: "a known release", Look: "ceph --version", Fix: "update pxrun"}
}

// Chooser is implemented by the arguments of a task that can name a release of Ceph.
type Chooser interface {
	// ChosenRelease is "" if the task names none.
	ChosenRelease() string
	// ChosenRepository is "" if the task names none.
	ChosenRepository() string
}

// arm64 is that architecture as uname names it.
const arm64 = "aarch64"

// Offered are the releases that pveceph install knows on a major version of Proxmox VE, oldest first. arch is what
// uname -m says; "" stands for any.
func Offered(major int, arch string) []string {
	if major <= 0 {
		return nil
	}
	return releases.CephOn(major, arch == arm64)
}

// ReleaseFor is the release for a site that names none, given the versions of Ceph's daemons and of its client on the nodes: that of the
// daemons, else the oldest that exists for their architectures unless a client is newer, since apt would not downgrade it.
// It is "" for a release that is not known here.
func ReleaseFor(daemons, clients []string, archs ...string) string {
	if len(daemons) > 0 {
		return ReleaseOf(daemons[0])
	}
	release := releases.CephOn(releases.PVE.Last(), slices.Contains(archs, arm64))[0]
	for _, version := range clients {
		if TooNew(version) {
			return ""
		}
		release = max(release, ReleaseOf(version)) // Ceph names its releases in alphabetical order
	}
	return release
}

// Manager is a feature of pve-manager.
func Manager(since string) pve.Feature { return pve.Feature{Package: "pve-manager", Since: since} }

// ManualRepository is an option of pveceph install.
var ManualRepository = Manager("9.0.11")

// DefaultOn is the newest release that has become the default on all nodes, if any.
func DefaultOn(nodes []map[string]string) (name string) {
	for _, r := range releases.Ceph {
		lacks := func(installed map[string]string) bool { return !Manager(r.Default).In(installed) }
		if r.Default != "" && !slices.ContainsFunc(nodes, lacks) {
			name = r.Name
		}
	}
	return name
}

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
