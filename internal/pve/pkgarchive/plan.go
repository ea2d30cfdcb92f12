package pkgarchive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// Request says what is to go back. Without KernelOnly and Packages, that is all that can.
type Request struct {
	KernelOnly bool
	Packages   []string
	// UnreadPools lets ZFS go back although the features of the pools cannot be read.
	UnreadPools bool
	// Damaged are the paths that Plan.ListDamagedCommand has found.
	Damaged []string
}

// step takes one package back.
type step struct {
	Entry
	archive  string   // "" if none was kept
	versions []string // all that the upgrades have seen
}

// Plan is a rollback of one host.
type Plan struct {
	// Packages go from their present versions to the old ones.
	Packages packages.Simulation
	// RemoveAfterReboot is the running kernel, which is removed after the reboot.
	RemoveAfterReboot []packages.Change
	// Kernel is the one to pin, instead of BadKernel; "" if the next boot needs no change.
	Kernel, BadKernel string
	// Stay are the packages that were asked for only as part of the whole, and cannot go back.
	Stay       Reasons
	Objections packages.Objections

	host    Host
	records []Record
	steps   []step
	// unreached are the packages that are as they were, if the whole upgrade goes back.
	unreached []step
}

// IsEmpty reports whether there is nothing to do now.
func (p Plan) IsEmpty() bool { return len(p.steps) == 0 && p.Kernel == "" }

const notKept = "the old version was not kept"

var (
	kernelName = lazy.Compile(`^((proxmox|pve)-((kernel|headers)-[0-9]|default-(kernel|headers)$)|linux-(image|headers)-)`)
	imageName  = lazy.Compile(`^(?:(?:proxmox|pve)-kernel|linux-image)-([0-9]+\.[0-9]+\.[0-9].*?)(?:-signed|-unsigned)?$`)
)

// imageOf is the kernel in a package of Proxmox or Debian.
func imageOf(name string) (string, bool) {
	if found := imageName.FindStringSubmatch(name); found != nil {
		return found[1], true
	}
	return "", false
}

func newest(kernels ...string) string {
	return slices.MaxFunc(append([]string{""}, kernels...), pve.CompareKernels)
}

// obstacle is why a package cannot go back. One with a fix was not known before the upgrade, so it is never passed over.
type obstacle struct{ why, look, fix string }

// theKernel stands among the names of packages for the choice of the kernel to boot.
const theKernel = "the kernel"

type planner struct {
	Host
	Request
	state     packages.State
	first     Record
	steps     map[string]step // of the packages that are not as they were
	resumed   []string
	loaders   []string // stay because of Secure Boot
	brought   string   // the newest kernel after the upgrades
	obstacles map[string]obstacle
}

// Plan decides how the host returns to where it was before some upgrades, as Find gives them.
func (h Host) Plan(s packages.State, records []Record, r Request) Plan {
	p := Plan{host: h, records: records, Stay: Reasons{}}
	if len(records) == 0 {
		return p
	}
	p.Objections = unusable(s, records)
	if len(p.Objections) > 0 {
		return p
	}
	w := &planner{Host: h, Request: r, state: s, first: records[0], obstacles: map[string]obstacle{}}
	unchanged := w.merge(records)
	if w.whole() {
		p.unreached = lists.Filter(unchanged, func(s step) bool { return !h.installed[s.Name].held && !h.isCeph(s.Entry) })
	}
	w.loaders = w.signedLoaders()
	possible := w.possible()
	asked := w.asked()
	going := w.closure(asked, possible)
	if slices.ContainsFunc(going, kernelName.MatchString) && !slices.Contains(asked, theKernel) {
		w.KernelOnly = true
		asked = w.asked()
		going = w.closure(asked, possible)
	}
	for _, name := range going {
		p.add(w.steps[name], s.Boot.Running)
	}
	if slices.Contains(asked, theKernel) && w.bootsNewer() {
		w.obstacles[theKernel] = w.againstKernel()
		if w.obstacles[theKernel].why == "" {
			p.Kernel, p.BadKernel = w.oldKernel(), newest(s.Boot.Next(), newest(s.Boot.Kernels...))
		}
	}
	w.object(&p, asked, going)
	return p
}

func unusable(s packages.State, records []Record) packages.Objections {
	for _, r := range records {
		if len(r.Entries) == 0 {
			return packages.Objections{{Diagnosis: module.Diagnosis{
				Saw: r.Path() + "/record.json is damaged", Want: "the versions from before the upgrade",
				Look: "less /var/log/apt/history.log", Fix: "install the old versions with the \"package\" module",
			}}}
		}
		manager := lists.First(r.Entries, func(e Entry) bool { return e.Name == "pve-manager" }).Old.Version
		otherManager := manager != "" && s.IsNode() && pve.Major(manager) != pve.Major(s.Installed["pve-manager"])
		if r.Debian != s.OS.Codename || otherManager {
			return packages.Objections{{Diagnosis: module.Diagnosis{
				Saw:  fmt.Sprintf("the versions from before run %s belong to another release (%s)", r.lastStart().Run, r.Debian),
				Want: "a rollback within one release of Proxmox VE", Look: "pveversion; cat /etc/os-release",
				Fix: "a major upgrade cannot be rolled back: reinstall the node, and use the runbook replace_node",
			}}}
		}
	}
	return nil
}

// merge takes each package's oldest version, and returns those that have it.
func (w *planner) merge(records []Record) (unchanged []step) {
	w.steps = map[string]step{}
	for _, r := range records {
		w.resumed = append(w.resumed, r.unfinished...)
		w.brought = newest(w.brought, r.Newest)
		for _, e := range r.Entries {
			s, seen := w.steps[e.Name]
			if !seen {
				s.Entry = e
			}
			if s.archive == "" && slices.Contains(r.Archives, s.File()) {
				s.archive = r.Path() + "/" + s.File()
			}
			s.To = e.To
			s.versions = append(s.versions, e.Old.Version, e.To)
			w.steps[e.Name] = s
			kernel, _ := imageOf(e.Name)
			w.brought = newest(w.brought, kernel)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(w.steps)) {
		if s := w.steps[name]; !w.differs(s.Entry) && !slices.Contains(w.resumed, name) {
			unchanged = append(unchanged, s)
			delete(w.steps, name)
		}
	}
	return unchanged
}

func (w *planner) whole() bool { return !w.KernelOnly && len(w.Packages) == 0 }

func (w *planner) named(name string) bool {
	return slices.Contains(w.Packages, name) || slices.Contains(w.Packages, bare(name))
}

func (w *planner) oldKernel() string { return w.first.Starts[0].Kernel }

func (w *planner) bootsNewer() bool {
	return w.state.IsNode() && pve.CompareKernels(w.newestToBoot(), w.oldKernel()) > 0
}

// newestToBoot is the newest installed kernel that the next boot may use.
func (w *planner) newestToBoot() string {
	boot := w.state.Boot
	return newest(boot.Next(), newest(lists.Filter(boot.Kernels, boot.Selects)...))
}

// asked are the packages of the request, and those without which apt would not work.
func (w *planner) asked() (names []string) {
	kernel := w.whole() || w.KernelOnly || slices.ContainsFunc(w.Packages, kernelName.MatchString)
	for _, name := range slices.Sorted(maps.Keys(w.steps)) {
		owed := w.installed[name].torn || slices.Contains(w.resumed, name)
		if w.whole() || w.named(name) || owed || (kernel && kernelName.MatchString(name)) {
			names = append(names, name)
		}
	}
	if kernel {
		names = append(names, theKernel)
	}
	return names
}

func (w *planner) against(s step) obstacle {
	now := w.installed[s.Name]
	needsArchive := s.Old.Version != "" && (now.Version != s.Old.Version || now.torn)
	damaged := func(path string) bool { return strings.HasPrefix(path, s.archive) }
	kernel, isImage := imageOf(s.Name)
	switch {
	case w.isCeph(s.Entry):
		return obstacle{why: cephReason}
	case slices.Contains(w.loaders, s.Name):
		return obstacle{why: secureBootReason}
	case !slices.Contains(s.versions, now.Version) && !w.named(s.Name):
		return obstacle{why: "changed since the upgrade; to roll it back, list it in the packages argument"}
	case needsArchive && s.archive == "":
		return obstacle{why: notKept}
	case s.archive != "" && slices.ContainsFunc(w.Damaged, damaged):
		return obstacle{
			"the saved package file is damaged or missing", "sha256sum -c " + s.archive + ".sum",
			"restore the file from a backup, or delete " + s.archive + ".sum to continue without this package",
		}
	case now.held:
		return obstacle{"on hold", "apt-mark showhold", "apt-mark unhold " + s.Name}
	case isImage && s.Old.Version == "" && w.state.ESPTooFullToRemove(kernel) != "":
		return obstacle{why: "an EFI system partition is too full for the kernel that would take its place"}
	case kernelName.MatchString(s.Name):
		return w.againstKernel()
	case cmp.Or(s.Old.Source, now.Source) == "zfs-linux":
		return w.againstZFS("the older ZFS", w.first.ToolFeatures)
	}
	return obstacle{}
}

func (w *planner) againstKernel() obstacle {
	boot, old := w.state.Boot, w.oldKernel()
	choice, overridden := boot.Overriding(w.newestToBoot())
	fullESP := w.state.ESPTooFullToPin(old)
	switch {
	case pve.CompareKernels(boot.Next(), w.brought) > 0:
		return obstacle{why: "kernel " + boot.Next() + " was installed since the upgrade"}
	case !slices.Contains(boot.Kernels, old) || !slices.Contains(boot.Initramfs, old):
		return obstacle{
			"kernel " + old + " or its initramfs is no longer in /boot", "ls /boot",
			"apt-get install --reinstall proxmox-kernel-" + old + "-signed",
		}
	case boot.Running == old:
		return obstacle{}
	case !w.state.IsNode():
		return obstacle{why: "boot kernel " + old + " first: pxrun chooses the kernel only on Proxmox VE"}
	case fullESP != "": // the copy would be cut off, and each later refresh would fail
		return obstacle{
			"kernel " + old + " does not fit on the EFI system partition " + fullESP, "proxmox-boot-tool status",
			"free up space on that partition, then run: proxmox-boot-tool refresh",
		}
	case overridden && w.bootsNewer():
		return obstacle{choice.Override + " selects kernel " + choice.Kernel, "proxmox-boot-tool status", choice.Fix}
	}
	return w.againstZFS("kernel "+old, w.first.ModuleFeatures)
}

var unreadPoolsFix = permit.Set("allow_unread_pools", true).After("make the zpool command work, or set ").
	Then(" if no pool was created or upgraded since the package upgrade")

func (w *planner) againstZFS(older string, known []string) obstacle {
	const look = "zpool get all | grep feature@"
	if w.zfs.unread != "" && !w.UnreadPools {
		return obstacle{
			"the features of the ZFS pools cannot be read: " + w.zfs.unread, look,
			unreadPoolsFix.String(),
		}
	}
	if why := w.zfs.against(older, known); why != "" {
		return obstacle{why, look, "a ZFS pool feature cannot be disabled: wait for a newer version, or export the pool permanently"}
	}
	return obstacle{}
}

// with returns the installed packages after some have gone back.
func (w *planner) with(names []string) map[string]Package {
	selection := maps.Clone(w.installed)
	for _, name := range names {
		selection[name] = w.steps[name].Old
	}
	maps.DeleteFunc(selection, func(_ string, p Package) bool { return p.Version == "" })
	return selection
}

// possible returns the most packages that can go back together, and notes the obstacles of the others.
func (w *planner) possible() (names []string) {
	for name, s := range w.steps {
		w.obstacles[name] = w.against(s)
		if w.obstacles[name].why == "" {
			names = append(names, name)
		}
	}
	now := offersOf(w.installed)
	moves := func(name string) bool {
		return slices.Contains(names, name) && w.installed[name].Version != w.steps[name].Old.Version
	}
	for again := true; again; {
		again = false
		for _, c := range clashes(w.with(names), now) {
			if name, found := lists.Find(c.parties, moves); found {
				w.obstacles[name] = obstacle{why: c.text}
				names = lists.Without(names, name)
				again = true
				break
			}
		}
	}
	return names
}

// closure returns those of the asked packages that are possible, with what must go with them.
func (w *planner) closure(asked, possible []string) []string {
	names := lists.Common(asked, possible)
	before := offersOf(w.with(possible))
	spare := func(name string) bool { return slices.Contains(possible, name) && !slices.Contains(names, name) }
	for again := len(names) > 0; again; {
		again = false
		for _, c := range clashes(w.with(names), before) {
			if name, found := lists.Find(c.parties, spare); found {
				names = append(names, name)
				again = true
				break
			}
		}
	}
	slices.Sort(names)
	return names
}

func (p *Plan) add(s step, running string) {
	c := packages.Change{Name: s.Name, From: p.host.installed[s.Name].Version, To: s.Old.Version}
	kernel, image := imageOf(s.Name)
	switch {
	case c.To != "":
		p.Packages.Installs = append(p.Packages.Installs, c)
	case image && kernel == running:
		p.RemoveAfterReboot = append(p.RemoveAfterReboot, c)
		return
	case p.host.differs(s.Entry):
		p.Packages.Removes = append(p.Packages.Removes, c)
	}
	p.steps = append(p.steps, s)
}

// object sorts what cannot go back. It is refused if it was named, if it is a surprise, or if there is nothing else.
func (w *planner) object(p *Plan, asked, going []string) {
	futile := p.IsEmpty() && !w.first.RollbackBegun
	refused := map[obstacle]Reasons{}
	var order []obstacle
	for _, name := range asked {
		o := w.obstacles[name]
		if o.why == "" {
			continue
		}
		if w.installed[name].torn {
			o.fix = cmp.Or(o.fix, "the package is half installed, which blocks apt; run: apt-get install --reinstall "+name)
		}
		if o.fix == "" && !futile && !w.named(name) {
			p.Stay[name] = o.why
			continue
		}
		if refused[o] == nil {
			refused[o] = Reasons{}
			order = append(order, o)
		}
		refused[o][name] = o.why
	}
	for _, o := range order {
		objection := packages.Objection{Diagnosis: module.Diagnosis{
			Saw: "cannot be rolled back: " + refused[o].Texts()[0], Want: "old versions that are safe to install",
			Look:   cmp.Or(o.look, "less /var/log/apt/history.log"),
			Fix:    cmp.Or(o.fix, "stay on these versions until an update corrects them"),
			Advice: unreadPoolsFix, // module.FixOf ignores it for the other fixes, which name no argument
		}}
		if o.why == notKept && o.fix == "" {
			objection.Fix = "if a repository still has the old version, install it with the \"package\" module"
		}
		if len(going) > 0 && w.whole() {
			objection.Override = permit.List("packages", going...).Then(": rolls back only the other packages")
		}
		p.Objections = append(p.Objections, objection)
	}
}
