package ceph

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

// Step is the upgrade from one release of Ceph to the next.
type Step struct {
	From, To string
	// Oldest is the oldest package version of From that may take it.
	Oldest string
}

// StepTo returns the step that ends at a release.
func StepTo(release string) (Step, bool) {
	r := releases.Ceph.Named(release)
	return Step{releases.Ceph.Of(r.Major - 1).Name, r.Name, r.From}, r.From != ""
}

// CorePackages are those whose release is the release of a node.
var CorePackages = []string{"ceph-common", "ceph-base", "ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds"}

var packageName = lazy.Compile(`^(lib|python3-|libsqlite3-mod-)?(ceph|rados|rbd|rgw)`)

// Includes reports whether a package in a version is part of the new release. librados2-perl, which is Proxmox's own, is not.
func (s Step) Includes(name, version string) bool {
	return packageName.MatchString(name) && ReleaseOf(version) == s.To
}

// Missing are the core packages of a node that are not on the new release.
func (s Step) Missing(installed map[string]string) []string {
	return slices.DeleteFunc(slices.Clone(CorePackages), func(name string) bool { return installed[name] == "" || ReleaseOf(installed[name]) == s.To })
}

// JudgeCluster says why the running cluster is not before, within or after the step.
func (s Step) JudgeCluster(r *Running) *module.Diagnosis {
	for _, p := range r.Processes {
		if TooNew(p.Version) {
			return Newer(p.Version)
		}
		if release := ReleaseOf(p.Version); release != s.From && release != s.To {
			fix := "upgrade one release at a time: to " + s.From + " first"
			if release > s.To {
				fix = "specify a later release: Ceph cannot be downgraded"
			}
			return &module.Diagnosis{Saw: fmt.Sprintf("%s runs %s", p, cmp.Or(p.Version, "an unknown version")),
				Want: "all daemons on " + s.From + " or " + s.To, Look: "ceph versions", Fix: fix}
		}
	}
	if r.OSDRelease != s.From && r.OSDRelease != s.To {
		return &module.Diagnosis{
			Saw: fmt.Sprintf("require_osd_release is %q: the last upgrade was not finished", r.OSDRelease), Want: "require_osd_release " + s.From,
			Look: "ceph osd dump | grep require_osd_release", Fix: "ceph osd require-osd-release " + s.From,
		}
	}
	if len(r.FileStore) > 0 { // Ceph's own warning can be muted
		return &module.Diagnosis{
			Saw: "FileStore is in use by " + strings.Join(r.FileStore, ", "), Want: "only BlueStore OSDs: reef and later do not support FileStore",
			Look: "ceph osd count-metadata osd_objectstore", Fix: "destroy these OSDs and create them again, one at a time",
		}
	}
	if s.To != "tentacle" || r.MonRelease == s.To {
		return nil
	}
	// restful is enabled by default, and serves only once it has a certificate.
	for _, name := range r.Modules {
		if name == "zabbix" || name == "restful" && r.Services[name] != "" {
			return &module.Diagnosis{Saw: "the manager module " + name + " is in use", Want: "no modules that were removed in tentacle",
				Look: "ceph mgr module ls; ceph mgr services", Fix: "switch to an alternative, then run: ceph mgr module disable " + name}
		}
	}
	return nil
}

// JudgeNode says why a node with these packages cannot take the step.
func (s Step) JudgeNode(installed map[string]string) *module.Diagnosis {
	const update = "install the node's updates first: pxrun apply rolling_upgrade"
	manager, have := installed["pve-manager"], installed["ceph-base"]
	switch needs := Manager(releases.Ceph.Named(s.To).Since); {
	case TooNew(have):
		return Newer(have)
	case !slices.Contains(Offered(pve.Major(manager), ""), s.To):
		return &module.Diagnosis{Saw: "Proxmox VE " + manager + " does not support Ceph " + s.To, Want: "a Proxmox VE release that supports this Ceph release",
			Look: "pveversion", Fix: "upgrade Proxmox VE first: pxrun apply major_upgrade"}
	case !needs.In(installed):
		return &module.Diagnosis{Saw: needs.Saw(installed), Want: needs.Want(), Look: needs.Look(), Fix: update}
	case have != "" && pve.CompareVersions(have, s.Oldest) < 0:
		return &module.Diagnosis{Saw: "Ceph " + have + " is installed", Want: "Ceph " + s.Oldest + " or newer", Look: "dpkg-query -W ceph-base", Fix: update}
	}
	return nil
}

// JudgeOffer says why the version in the repository cannot follow one that the cluster has.
func (s Step) JudgeOffer(have, offered string) *module.Diagnosis {
	if HasNewCipher(have) && !HasNewCipher(offered) {
		return &module.Diagnosis{
			Saw:  fmt.Sprintf("the repository offers %s, whose daemons would fail. That version does not support the cipher introduced in %s", offered, have),
			Want: "Ceph " + newCipherSince[s.To] + " or newer", Look: "apt-cache policy ceph-common",
			Fix: "update the mirror, or wait until the repository offers the required Ceph version",
		}
	}
	return nil
}
