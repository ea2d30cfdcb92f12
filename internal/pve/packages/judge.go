package packages

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

// Limits are what an upgrade is allowed.
type Limits struct {
	// Removals are packages that may be removed, by their exact names. Those that make a node are never among them.
	Removals []string
	// Holds are packages that are meant to be on hold.
	Holds []string
	// Repositories are addresses that are accepted as they are.
	Repositories []string
	// FreeRoot and FreeBoot are the bytes that have to be free at / and at /boot.
	FreeRoot, FreeBoot int64
	// RemovesKernels says that old kernels are removed first.
	RemovesKernels bool
	// Reclaim counts the archives of the way back as free: the upgrade deletes them if it must.
	Reclaim bool
	// SameRelease keeps a host that is not a node on its release too.
	SameRelease bool
}

// Objection is why an upgrade must not begin.
type Objection struct {
	module.Diagnosis
	// About is sources, dpkg, release, removals, holds, space or kernel.
	About string
	// Disk is the file system that lacks space, and ESP the UUID of such an EFI system partition.
	Disk Space
	ESP  string
}

// Objections are all that is said against an upgrade.
type Objections []Objection

// Only are those about some subjects.
func (o Objections) Only(about ...string) Objections {
	return slices.DeleteFunc(slices.Clone(o), func(one Objection) bool { return !slices.Contains(about, one.About) })
}

// Except are those that are not about some subjects.
func (o Objections) Except(about ...string) Objections {
	return slices.DeleteFunc(slices.Clone(o), func(one Objection) bool { return slices.Contains(about, one.About) })
}

// nodePackages are what makes a host a Proxmox VE node. Without one of them it is none any more (reference §7.3).
var nodePackages = []string{
	"proxmox-ve", "pve-manager", "pve-cluster", "pve-ha-manager", "pve-container", "pve-qemu-kvm", "qemu-server", "corosync", "libpve-common-perl",
	"libpve-storage-perl", "libpve-access-control", "pve-firewall", "ceph-mon", "ceph-osd", "ceph-mgr", "ceph-mds", "zfsutils-linux",
}

const simulate = "apt-get -s -o Debug::NoLocking=1 dist-upgrade"

// Objections are all reasons against an upgrade with the present lists (reference §7.2, §7.3). None means that it may begin.
func (s State) Objections(l Limits) Objections {
	return slices.Concat(s.sources(l), s.dpkg(), s.jumps(), s.debianJump(l), s.rbdClient(),
		s.removals(l), s.holds(l), s.space(l), s.espSpace(l), s.kernel())
}

func (l Limits) accepts(e pve.Source) bool { return slices.ContainsFunc(l.Repositories, e.At) }

// enabled are the repositories in use, with what apt knows about them.
func (s State) enabled() []pve.Source {
	return slices.DeleteFunc(s.Files.Identify(s.Indexes), func(e pve.Source) bool { return !e.Enabled })
}

// kernel asks beforehand what is asked after the upgrade: that the node can boot. A kernel that is still to be set up repairs
// that, unless another one is pinned.
func (s State) kernel() Objections {
	doubt := s.Boot.Doubt()
	if doubt == "" || !s.IsNode() || (s.bringsKernel() || len(s.Unfinished) > 0) && s.Boot.Pin+s.Boot.OneShotPin == "" {
		return nil
	}
	return Objections{{About: "kernel", Diagnosis: module.Diagnosis{
		Saw: doubt, Want: "a kernel that the node can boot", Look: "ls /boot; proxmox-boot-tool kernel list",
		Fix: "mount /boot, reinstall the kernel's package, or remove the pin with proxmox-boot-tool kernel unpin",
	}}}
}

// debianJump notices the next Debian whatever its repository is called: base-files carries the number of the release.
func (s State) debianJump(l Limits) Objections {
	c, ok := s.Upgrade.Find("base-files")
	if !ok || !s.IsNode() && !l.SameRelease || c.From == "" || ReleaseOfBaseFiles(c.From) == ReleaseOfBaseFiles(c.To) {
		return nil
	}
	return Objections{{About: "release", Diagnosis: module.Diagnosis{
		Saw: fmt.Sprintf("the repositories offer another Debian release: base-files %s, and %s is installed", c.To, c.From), Want: "Debian " + s.OS.Codename,
		Look: "apt-cache policy base-files", Fix: "disable that repository, then run apt-get update",
	}}}
}

// ReleaseOfBaseFiles is the part of a version that no update within a release changes. Ubuntu 24.04 has 13ubuntu10, and 24.10 has 13.3ubuntu6.
func ReleaseOfBaseFiles(version string) string {
	if release, _, isUbuntu := strings.Cut(version, "ubuntu"); isUbuntu {
		return release
	}
	return strconv.Itoa(pve.Major(version))
}

// sources are the reasons against even fetching the lists: repositories of another release, or none of Proxmox VE.
func (s State) sources(l Limits) Objections {
	var out Objections
	major := pve.Major(s.Installed["pve-manager"])
	if want := releases.PVE.Of(major).Name; s.IsNode() && want != s.OS.Codename {
		out = append(out, Objection{About: "sources", Diagnosis: WrongRelease(s.Installed["pve-manager"], s.OS.Codename)})
	}
	ours := false
	for _, e := range s.enabled() {
		if suite := e.WrongSuite(s.OS.Codename); suite != "" && !l.accepts(e) {
			out = append(out, Objection{About: "sources", Diagnosis: module.Diagnosis{
				Saw:  fmt.Sprintf("%s has suite %s (%s), and this host is Debian %s", e.File, suite, e.Address(), s.OS.Codename),
				Want: "repositories of the installed release only", Look: "apt-cache policy; grep -r . " + e.File,
				Fix:      "disable that repository: a new release is not a minor upgrade. " + majorPath(major),
				Override: permit.List("allow_repositories", e.Address()),
			}})
		}
		ours = ours || slices.Contains(e.Types, "deb") && (e.Product() == "pve" || l.accepts(e))
	}
	if s.IsNode() && !ours {
		out = append(out, Objection{About: "sources", Diagnosis: module.Diagnosis{
			Saw:      "no Proxmox VE repository is enabled",
			Want:     "a Proxmox VE repository, so that the upgrade does not skip or remove Proxmox VE packages",
			Look:     "apt-get update; apt-cache policy pve-manager",
			Fix:      `enable a repository with the repository module: pve = "no-subscription"`,
			Override: permit.List("allow_repositories", "ADDRESS").Then(": if you use your own mirror"),
		}})
	}
	return out
}

// WrongRelease explains why a version of Proxmox VE is not supported on a Debian release.
func WrongRelease(version, codename string) module.Diagnosis {
	d := module.Diagnosis{
		Saw:  fmt.Sprintf("Proxmox VE %s on Debian %q", version, codename),
		Want: "a supported Proxmox VE release on its matching Debian release",
		Look: "cat /etc/os-release; pveversion", Fix: "install matching releases of Debian and Proxmox VE",
	}
	if pve.Major(version) > releases.PVE.Last() {
		d.Saw += releases.Newer
		d.Fix = "update pxrun"
	}
	return d
}

// majorPath says how the next release is reached.
func majorPath(major int) string {
	if major != 8 {
		return "Follow the upgrade guide of the release."
	}
	return "To upgrade from Proxmox VE 8 to 9, start with: pxrun plan major_upgrade"
}

// RepairAdvice is for packages that dpkg cannot finish. Halfway through a large upgrade, apt-get -f install may remove Proxmox VE.
const RepairAdvice = "repair the packages manually, usually with apt-get -f dist-upgrade. First check which packages that command would remove"

func (s State) dpkg() Objections {
	var out Objections
	var lost []string
	for _, b := range s.Unfinished {
		if b.State == "half-installed" || b.State == "broken" {
			lost = append(lost, b.Name+" ("+b.State+")")
		}
	}
	if len(lost) > 0 {
		out = append(out, Objection{About: "dpkg", Diagnosis: module.Diagnosis{
			Saw: "these packages are broken, and dpkg --configure cannot repair them: " + strings.Join(lost, ", "), Want: "fully installed packages",
			Look: "dpkg --audit", Fix: RepairAdvice,
		}})
	}
	if s.Unknown != "" && !s.Interrupted && len(s.Unfinished) == 0 {
		out = append(out, Objection{About: "dpkg", Diagnosis: module.Diagnosis{
			Saw: "apt cannot simulate the upgrade: " + s.Unknown, Want: "a simulated upgrade without an error",
			Look: simulate, Fix: "resolve the error that apt reports",
		}})
	}
	return out
}

// jumps are key packages that would cross a major release, or go back.
func (s State) jumps() Objections {
	var out Objections
	told := map[int]bool{}
	for _, name := range tracked {
		have := s.Installed[name]
		to := s.Policies[name].Candidate
		if c, ok := s.Upgrade.Find(name); ok {
			to = c.To
		}
		if have == "" || to == "" {
			continue
		}
		ofCephServer := strings.HasPrefix(name, "ceph-") && s.hasCephDaemons()
		release := name == "pve-manager" || name == "proxmox-ve" || ofCephServer
		switch from, next := pve.Major(withoutEpoch(have)), pve.Major(withoutEpoch(to)); {
		case release && from != next && from > 0:
			kind := 0
			fix := "disable the repository that offers this version: a new release is not a minor upgrade. " + majorPath(from)
			if strings.HasPrefix(name, "ceph-") {
				kind, fix = 1, "use the runbook ceph_upgrade to change the Ceph release. "+
					"For this upgrade, set ceph_release in the \"repository\" task to the installed Ceph release"
			}
			if told[kind] {
				continue
			}
			told[kind] = true
			out = append(out, Objection{About: "release", Diagnosis: module.Diagnosis{
				Saw: fmt.Sprintf("the repositories offer %s %s, and %s is installed", name, to, have), Want: fmt.Sprintf("%s %d.x", name, from),
				Look: "apt-cache policy " + name, Fix: fix,
			}})
		case pve.CompareVersions(to, have) < 0:
			if c, ok := s.Upgrade.Find(name); ok {
				out = append(out, Objection{About: "release", Diagnosis: module.Diagnosis{
					Saw: fmt.Sprintf("apt would downgrade %s from %s to %s", name, have, c.To), Want: "no downgrade",
					Look: simulate, Fix: "check the pins in /etc/apt/preferences.d",
				}})
			}
		}
	}
	return out
}

// hasCephDaemons is false on a node that has only Ceph's client, which QEMU depends on.
func (s State) hasCephDaemons() bool {
	return cmp.Or(s.Installed["ceph-mon"], s.Installed["ceph-mgr"], s.Installed["ceph-osd"], s.Installed["ceph-mds"]) != ""
}

// LeavesRelease reports whether a change of version takes Proxmox VE or Ceph to another major release.
func LeavesRelease(name, from, to string) bool {
	marksRelease := name == "pve-manager" || name == "proxmox-ve" || strings.HasPrefix(name, "ceph-")
	return marksRelease && from != "" && to != "" && pve.Major(withoutEpoch(from)) != pve.Major(withoutEpoch(to))
}

func withoutEpoch(version string) string {
	if _, rest, ok := strings.Cut(version, ":"); ok {
		return rest
	}
	return version
}

func (s State) removals(l Limits) Objections {
	var vital, kernels, others []string
	for _, c := range s.Upgrade.Removes {
		switch {
		case s.Boot.NeedsPackage(c.Name) != "":
			kernels = append(kernels, c.Name)
		case slices.Contains(nodePackages, c.Name) && s.IsNode(), s.Boot.Running != "" && strings.Contains(c.Name, s.Boot.Running):
			vital = append(vital, c.Name)
		case !slices.Contains(l.Removals, c.Name) && !s.replacesLibrary(c.Name):
			others = append(others, c.Name)
		}
	}
	out := s.Boot.KernelRemovals(kernels)
	if len(vital) > 0 {
		out = append(out, Objection{About: "removals", Diagnosis: module.Diagnosis{
			Saw: "apt would remove " + strings.Join(vital, ", "), Want: "no Proxmox VE package removed", Look: simulate,
			Fix: "run apt-get -s install pve-manager to find wrong or incomplete repositories and conflicting packages",
		}})
	}
	if len(others) > 0 {
		out = append(out, Objection{About: "removals", Diagnosis: module.Diagnosis{
			Saw: "apt would remove " + strings.Join(others, ", "), Want: "no unapproved removals", Look: simulate,
			Override: permit.List("allow_removals", others...),
		}})
	}
	return out
}

func (s State) holds(l Limits) Objections {
	var wrong []string
	for _, name := range s.Held {
		if strings.HasSuffix(strings.TrimSuffix(name, "-signed"), "-pve") {
			continue // one kernel or its headers: the next has another name
		}
		if (slices.Contains(nodePackages, name) || strings.HasPrefix(name, "pve-") || strings.HasPrefix(name, "proxmox-")) && !Holds(l.Holds, name, s.Versions[name]) {
			wrong = append(wrong, name)
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	return Objections{{About: "holds", Diagnosis: module.Diagnosis{
		Saw: "on hold: " + strings.Join(wrong, ", "), Want: "no Proxmox VE package on hold, because these packages must be upgraded together",
		Look: "apt-mark showhold", Fix: "apt-mark unhold " + strings.Join(wrong, " "),
		Override: permit.List("hold", wrong...),
	}}}
}

// space compares the room with what is wanted. Archives that have to be fetched come on top.
func (s State) space(l Limits) Objections {
	var out Objections
	if l.Reclaim {
		s.Free = s.reclaimed()
	}
	root, boot := s.Free["/"], s.Free["/boot"]
	need := l.FreeRoot
	if s.Free[archives].Mount == root.Mount {
		need += s.Download()
	} else if a, ok := s.Free[archives]; ok && a.Free < s.Download() {
		out = append(out, Objection{Disk: a, About: "space", Diagnosis: module.Diagnosis{
			Saw: fmt.Sprintf("%s free at %s", Bytes(a.Free), archives), Want: Bytes(s.Download()) + " for the package download",
			Look: "df -h " + archives, Fix: "free up space: apt-get clean",
		}})
	}
	if root.Free < need {
		out = append(out, Objection{Disk: root, About: "space", Diagnosis: module.Diagnosis{
			Saw: fmt.Sprintf("%s free at /", Bytes(root.Free)), Want: Bytes(need), Look: "df -h /", Fix: s.spaceAdvice(l),
			Override: permit.Set("min_free_root", limitFor(root.Free-(need-l.FreeRoot))),
		}})
	}
	if need := max(l.FreeBoot, s.kernelSpace(l)); boot.Mount != "" && boot.Free < need {
		out = append(out, s.makeRoom(Objection{Disk: boot, About: "space", Diagnosis: module.Diagnosis{
			Saw: fmt.Sprintf("%s free at /boot", Bytes(boot.Free)), Want: Bytes(need) + " for a kernel and its initramfs", Look: "df -h /boot; ls /boot",
		}}, l, boot.Free))
	}
	return out
}

// Count is a number of packages for people.
func Count(n int) string { return humanize.Count(n, "package") }

// Bytes is a size for people.
func Bytes(n int64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%d MiB", n>>20)
	case n >= 1<<10:
		return fmt.Sprintf("%d KiB", n>>10)
	}
	return fmt.Sprintf("%d bytes", n)
}

// Warnings are what the user should know and what stops nothing.
func (s State) Warnings(l Limits) []string {
	out := s.espWarnings()
	if s.Unattended {
		out = append(out, "unattended-upgrades is enabled: it upgrades this node regardless of the rest of the cluster; disable it on cluster nodes (apt-get remove unattended-upgrades)")
	}
	var held []string
	for _, name := range s.Held {
		if !Holds(l.Holds, name, s.Versions[name]) {
			held = append(held, name)
		}
	}
	if len(held) > 0 {
		out = append(out, "on hold and not upgraded: "+strings.Join(held, ", "))
	}
	back := slices.DeleteFunc(slices.Clone(s.Upgrade.KeptBack), func(name string) bool { return slices.Contains(s.Held, name) || slices.Contains(l.Holds, name) })
	if len(back) > 0 {
		out = append(out, "kept back by apt and not upgraded: "+strings.Join(back, ", "))
	}
	if text := s.nicWarning(); text != "" {
		out = append(out, text)
	}
	if len(s.Busy) > 0 {
		out = append(out, "another package manager is running: "+strings.Join(s.Busy, ", ")+"; pxrun waits for it")
	}
	if s.Installed["ceph-osd"]+s.Installed["ceph-mon"] != "" && !slices.ContainsFunc(s.enabled(), pve.Source.IsCeph) {
		out = append(out, "Ceph is installed but no Ceph repository is enabled, so Ceph is not upgraded")
	}
	for _, e := range s.enabled() {
		if e.Fetched() && e.Product() == "" && !l.accepts(e) {
			out = append(out, "a third-party repository is enabled: "+e.Address())
		}
	}
	return out
}

// Unsubscribed are enabled enterprise repositories on a host without a subscription key: they will answer 401.
func (s State) Unsubscribed(l Limits) []string {
	var out []string
	for _, e := range s.enabled() {
		if !s.Subscribed && e.NeedsSubscription() && !l.accepts(e) {
			out = append(out, e.Address())
		}
	}
	return out
}

// limitFor is a limit in MiB that the spare bytes meet, with a tenth as margin.
func limitFor(spare int64) int64 { return max(spare, 0) * 9 / 10 >> 20 }

// bootLimitFor stays below the default, so that it caps what a kernel is expected to need.
func bootLimitFor(free int64) int64 { return limitFor(min(free, defaultFreeBoot)) }
