package major

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// leastVersions are what installed packages must have after the upgrade. An older qemu-server cannot receive every machine of 8:
// the two sides disagree on the MTU of its network cards.
var leastVersions = []struct{ name, version string }{
	{"base-files", "13"}, {"proxmox-ve", "9"}, {"pve-manager", "9"}, {"qemu-server", "9.0.21"}, {backupServer, "4"},
}

var kernelImage = lazy.Compile(`^proxmox-kernel-([0-9.]+-[0-9]+)-pve`)

// JudgeUpgrade objects to the state's upgrade unless it leads to a whole node of 9. options are those that the simulation had.
func JudgeUpgrade(s packages.State, r Relations, l packages.Limits, options []string) packages.Objections {
	look := strings.Join(append([]string{"apt-get -s", FixBroken, "dist-upgrade"}, options...), " ")
	if s.Unknown != "" {
		return packages.Objections{{Diagnosis: module.Diagnosis{
			Saw: "apt cannot simulate the upgrade: " + s.Unknown, Want: "a simulated upgrade without an error", Look: look, Fix: "resolve the error that apt reports",
		}}}
	}
	removals := SortRemovals(s, r)
	if len(removals.Vital) > 0 { // everything else would only follow from it
		saw := append([]string{"apt would remove " + strings.Join(removals.Vital, ", ")}, culprits(s, r, removals.Vital)...)
		return packages.Objections{{Diagnosis: module.Diagnosis{
			Saw: strings.Join(saw, "; "), Want: "no vital package removed", Look: look + " -o Debug::pkgProblemResolver=1",
			Fix: "remove the conflicting package, apt hold or apt pin. If your mirror is incomplete, add the missing packages to your mirror",
		}}}
	}
	out := s.Objections(l).Only("space", "kernel")
	if faults := resultFaults(s); len(faults) > 0 {
		out = append(out, packages.Objection{Diagnosis: module.Diagnosis{
			Saw: strings.Join(faults, "; "), Want: "a complete upgrade to Proxmox VE 9, with the same Ceph release", Look: look,
			Fix: "check the held packages (apt-mark showhold) and the pins (/etc/apt/preferences.d). Also check that the mirrors are complete and current",
		}})
	}
	if open := lists.Without(removals.Manual, l.Removals...); len(open) > 0 {
		out = append(out, packages.Objection{Diagnosis: module.Diagnosis{
			Saw: "apt would remove manually installed packages that nothing replaces: " + strings.Join(open, ", "), Want: "no unapproved removals", Look: look,
			Override: permit.List("allow_removals", withWords(l.Removals, open...)...),
		}})
	}
	return out
}

// resultFaults says in what the node would differ from one of 9 after the upgrade.
func resultFaults(s packages.State) []string {
	var out []string
	after := versionsAfter(s)
	for _, least := range leastVersions {
		switch version := after[least.name]; {
		case version == "":
		case !packages.AtLeast(version, least.version):
			out = append(out, fmt.Sprintf("%s would be %s, older than %s", least.name, version, least.version))
		case pve.Major(version) != pve.Major(least.version):
			out = append(out, fmt.Sprintf("%s would be %s, which belongs to a later release", least.name, version))
		}
	}
	for _, name := range s.Upgrade.KeptBack {
		if isVital(name) {
			out = append(out, name+" would be kept back")
		}
	}
	for _, name := range []string{"ceph-mon", "ceph-osd"} {
		if from, to := s.Versions[name], after[name]; from != "" && pve.Major(from) != pve.Major(to) {
			out = append(out, fmt.Sprintf("%s would change from %s to %s (run ceph_upgrade first)", name, from, cmp.Or(to, "nothing")))
		}
	}
	for name, version := range after {
		if m := kernelImage.FindStringSubmatch(name); m != nil && !kernelOf8(m[1]+"\n"+version) {
			return out
		}
	}
	return append(out, "no kernel "+firstKernel+" or later would be installed")
}
