package summary

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

const (
	managerPackage = "pve-manager"
	runningKernel  = "kernel" // see module.Version
)

// Installation is what a run has installed on the hosts that reached the same versions.
type Installation struct {
	Hosts []string
	Effect
	// Packages are those that changed on any of the hosts, sorted by name.
	Packages []module.Version
}

// Effect is the result of an installation. A version is "" if it has not changed.
type Effect struct {
	Proxmox, Kernel      string
	Rebooted, RolledBack bool
}

// Installations are sorted by their first host.
type Installations []Installation

// Headline is short enough for a subject; "" if nothing was installed.
func (all Installations) Headline() string {
	var versions, packages []string
	for _, i := range all {
		versions = lists.AppendNew(versions, i.versions()...)
		packages = lists.AppendNew(packages, lists.Map(i.Packages, packageText)...)
	}
	if len(versions) > 0 {
		return humanize.Few(versions, 3)
	}
	return humanize.Few(packages, 2)
}

// Lines has one sentence for each installation.
func (all Installations) Lines() []string { return lists.Map(all, Installation.text) }

func (e Effect) versions() (parts []string) {
	if e.Proxmox != "" {
		parts = append(parts, "Proxmox VE "+e.Proxmox)
	}
	if e.Kernel != "" {
		parts = append(parts, "kernel "+e.Kernel)
	}
	return parts
}

func (i Installation) text() string {
	hosts := humanize.Few(i.Hosts, mostNames)
	parts := i.versions()
	count := humanize.Count(len(i.Packages), "package")
	switch {
	case len(i.Packages) == 0:
		return strings.Join(append([]string{"Rebooted " + hosts}, parts...), " into ") + "."
	case len(parts) == 0:
		count += " (" + humanize.Few(lists.Map(i.Packages, packageText), 3) + ")"
	}
	verb := "Installed"
	if i.RolledBack {
		verb = "Restored"
	}
	reboot := ""
	if i.Rebooted {
		reboot = "; rebooted"
	}
	return fmt.Sprintf("%s on %s: %s%s.", verb, hosts, strings.Join(append(parts, count), ", "), reboot)
}

func packageText(v module.Version) string {
	if v.After == "" {
		return v.Package + " removed"
	}
	return v.Package + " " + v.After
}

type packageLog struct {
	hosts    map[string]*hostPackages
	planning bool
}

type hostPackages struct {
	planned []module.Version
	// unconfirmed are the packages of installations whose task has not succeeded yet, by task.
	unconfirmed                     map[string][]module.Version
	versions                        map[string]module.Version // from the first version to the latest
	upgraded, restoring, rolledBack bool
	rebooting, rebooted             bool
}

func (l *packageLog) of(host string) *hostPackages {
	if l.hosts == nil {
		l.hosts = map[string]*hostPackages{}
	}
	if l.hosts[host] == nil {
		l.hosts[host] = &hostPackages{versions: map[string]module.Version{}, unconfirmed: map[string][]module.Version{}}
	}
	return l.hosts[host]
}

func (l *packageLog) add(e event.Event) {
	switch b := e.Body.(type) {
	case module.Version:
		h := l.of(e.Host)
		if first, known := h.versions[b.Package]; known {
			b.Before = first.Before
		}
		h.versions[b.Package] = b
		h.rolledBack = h.restoring
	case event.StepStarted:
		l.planning = b.Planning
	case rollbacks.Installing:
		h := l.of(e.Host)
		h.upgraded = true
		h.unconfirmed[e.Step] = slices.Concat(h.planned, h.unconfirmed[e.Step])
	case module.PackageSet:
		for _, g := range b.Groups {
			for _, host := range g.Hosts {
				l.of(host).planned = g.Packages
			}
		}
	case rollbacks.Restoring:
		l.of(e.Host).restoring = true
	case event.ChangeStarted:
		if b.Change.Action == module.Reboot {
			l.of(e.Host).rebooting = true
		}
	case event.ChangeDone:
		if b.Untouched {
			l.of(e.Host).rebooting = false
			delete(l.of(e.Host).unconfirmed, e.Step)
		}
	case event.HostDone:
		if !l.planning && (b.Status == event.OK || b.Status == event.Changed) {
			l.of(e.Host).confirm(e.Step)
		}
	case event.NodeDone: // a resume skips the task if its installation has ended meanwhile
		if b.Status == event.OK || b.Status == event.Changed {
			h := l.of(e.Host)
			for task := range h.unconfirmed {
				h.confirm(task)
			}
		}
	case module.Phase: // after a takeover, only the health check shows that the node is back
		h := l.of(e.Host)
		h.rebooted = h.rebooted || b.Name == "reboot" || (b.Name == "verify" && h.rebooting)
	}
}

// confirm adds the packages that have no record, because an interrupted installation has ended later.
func (h *hostPackages) confirm(task string) {
	for _, v := range h.unconfirmed[task] {
		if _, recorded := h.versions[v.Package]; !recorded {
			h.versions[v.Package] = v
		}
	}
	delete(h.unconfirmed, task)
}

func (l *packageLog) installations(nodes nodestate.Nodes) (all Installations) {
	for _, host := range slices.Sorted(maps.Keys(l.hosts)) {
		h := l.hosts[host]
		changed := maps.Clone(h.versions)
		maps.DeleteFunc(changed, func(_ string, v module.Version) bool { return v.Before == v.After })
		reverted := h.upgraded && (h.rolledBack || nodes.Of(host).State == nodestate.RolledBack)
		incomplete := nodes.Of(host).State == nodestate.HalfInstalled
		if reverted || incomplete || (len(changed) == 0 && !h.rebooted) {
			continue
		}
		effect := Effect{changed[managerPackage].After, changed[runningKernel].After, h.rebooted, h.rolledBack}
		delete(changed, runningKernel)
		at := slices.IndexFunc(all, func(i Installation) bool { return i.Effect == effect && (len(i.Packages) == 0) == (len(changed) == 0) })
		if at < 0 {
			at = len(all)
			all = append(all, Installation{Effect: effect})
		}
		for _, v := range all[at].Packages {
			changed[v.Package] = v
		}
		all[at].Hosts = append(all[at].Hosts, host)
		all[at].Packages = lists.Map(slices.Sorted(maps.Keys(changed)), func(name string) module.Version { return changed[name] })
	}
	return all
}
