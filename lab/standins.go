package lab

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// Wanted is what somebody is going to use on a host. The lab has a small part of Debian, and stands in for what it lacks
// of these. It cannot tell whether a real host has them: Lab.StandIns lists them.
type Wanted struct {
	// Packages are offered empty. Each brings those of the lists below that are named like it.
	Packages []string `json:"packages,omitempty"`
	// Units that are named like no package come with any unknown one, as smbd does with samba.
	Units []string `json:"units,omitempty"`
	// Paths are empty files, or folders if they end in a slash. A file in /etc that is named like no package comes with
	// any unknown one, as exports does with nfs-kernel-server.
	Paths []string `json:"paths,omitempty"`
	// Programs are not tried. Accounts are users, each with its group.
	Programs []string `json:"programs,omitempty"`
	Accounts []string `json:"accounts,omitempty"`
	// Sysctls are there from the start, with the value "unknown".
	Sysctls []string `json:"sysctls,omitempty"`
	// Modules are the kernel's. Ports are open while a unit runs whose program is not tried.
	Modules []string `json:"modules,omitempty"`
	Ports   []int    `json:"ports,omitempty"`
}

// standInVersion is older than any that the repositories may get later.
const standInVersion = "0~stand-in"

var (
	// modelled names what comes and goes with the lab's own repositories and packages.
	modelled     = regexp.MustCompile(`^(ceph|corosync|proxmox-kernel-[0-9]|pve-?(ha|cluster)|multipathd|rsyslog($|\.))`)
	commonFolder = regexp.MustCompile(`^/(etc/default|etc|opt|var/lib|var/log|usr/share|(usr/)?(local/)?s?bin)/`)
	conffile     = regexp.MustCompile(`^/etc/(.*[^/]|[^/]+\.d/)$`)
	nameWord     = regexp.MustCompile(`[a-z0-9]{3,}`)
)

// namedLike reports whether the first word of a name and a word of a package begin alike: audit-rules and auditd.
func namedLike(name, pkg string) bool {
	first := nameWord.FindString(name)
	return first != "" && slices.ContainsFunc(nameWord.FindAllString(pkg, -1), func(word string) bool {
		return strings.HasPrefix(first, word) || strings.HasPrefix(word, first)
	})
}

// StandIns lists what the hosts have only because it is Wanted, such as "package nginx".
func (l *Lab) StandIns() (all []string) {
	for _, h := range l.all() {
		h.wanting.Lock()
		all = append(all, h.standIns...)
		h.wanting.Unlock()
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// standIn gives the machine what it lacks of what is wanted.
func (h *host) standIn(w Wanted) error {
	h.wanting.Lock()
	defer h.wanting.Unlock()
	m := h.machine
	h.wanted = w
	for _, name := range w.Modules {
		if h.startup != nil {
			h.startup.StandInForModule(name)
		}
	}
	var shipped []string
	for _, name := range w.Paths {
		if _, err := m.FS.Lstat(name); err != nil && h.spec.PVE != "" && machine.Shipped(name) {
			shipped, h.standIns = append(shipped, name), append(h.standIns, "path "+name)
		}
	}
	if err := addPaths(m, shipped); err != nil {
		return err
	}
	for _, key := range w.Sysctls {
		file := "/sys/" + strings.ReplaceAll(key, ".", "/")
		if _, err := m.FS.Stat("/proc" + file); err != nil {
			m.ProcFile(file, func() []byte { return []byte("unknown\n") })
			h.standIns = append(h.standIns, "sysctl "+key)
		}
	}
	var units []string
	for _, name := range w.Units {
		switch _, known := m.Unit(name); {
		case known || modelled.MatchString(name):
		case h.spec.PVE != "" && slices.Contains(machine.ShippedUnits, strings.TrimSuffix(name, path.Ext(name))):
			m.AddUnit(h.emptyUnit(name))
			if err := m.StartUnit(h.lab.ctx, name); err != nil {
				return err
			}
		default:
			units = append(units, name)
		}
	}
	for _, name := range w.Packages {
		if p, empty := h.emptyPackage(name); empty {
			m.Offer(h.fill(p, units))
		}
	}
	h.lackedUnits = units
	return nil
}

// standInForCommand gives the machine what a command that was not tried may have installed.
func (h *host) standInForCommand(text string) {
	h.wanting.Lock()
	defer h.wanting.Unlock()
	m, p := h.machine, h.fill(machine.Package{Name: text, Version: standInVersion}, h.lackedUnits)
	for _, u := range p.Units {
		if _, there := m.Unit(u.Name); !there {
			m.AddUnit(u)
			_ = m.StartUnit(h.lab.ctx, u.Name) // the task that needs it reports a failure
		}
	}
	_ = addThings(m, text, h.wanted) // as above
}

// emptyPackage is a new package, or one on offer that is no more than a program.
func (h *host) emptyPackage(name string) (_ machine.Package, empty bool) {
	m := h.machine
	if _, installed := m.Installed(name); installed || h.spec.PVE != "" && modelled.MatchString(name) {
		return machine.Package{}, false
	}
	if p, offered := m.Candidate(name); offered {
		return p, len(p.Units) == 0 && p.OnInstall == nil
	}
	h.standIns = append(h.standIns, "package "+name)
	return machine.Package{Name: name, Version: standInVersion, Description: "empty stand-in"}, true
}

func (h *host) emptyUnit(name string) machine.Unit {
	h.standIns = append(h.standIns, "unit "+name)
	untried := func(context.Context) error { h.machine.NotTried("the unit " + name); return nil }
	return machine.Unit{Name: name, Description: "stand-in", Enabled: true, Ports: h.wanted.Ports, OnStart: untried, OnReload: untried}
}

// fill gives a package what is named like it.
func (h *host) fill(p machine.Package, units []string) machine.Package {
	w := h.wanted
	for _, name := range units {
		orphan := !slices.ContainsFunc(w.Packages, func(pkg string) bool { return namedLike(name, pkg) })
		if namedLike(name, p.Name) || orphan && p.Version == standInVersion {
			p.Units = append(p.Units, h.emptyUnit(name))
		}
	}
	for kind, names := range map[string][]string{"program": w.Programs, "account": w.Accounts, "path": w.Paths} {
		for _, name := range namedAfter(p.Name, names) {
			h.standIns = append(h.standIns, kind+" "+name)
		}
	}
	var orphans []string
	for _, name := range w.Paths {
		named := slices.ContainsFunc(w.Packages, func(pkg string) bool { return len(namedAfter(pkg, []string{name})) > 0 })
		if _, missing := h.machine.FS.Lstat(name); missing != nil && !named && p.Version == standInVersion && conffile.MatchString(name) {
			orphans, h.standIns = append(orphans, name), append(h.standIns, "path "+name)
		}
	}
	if p.Programs == nil {
		p.Programs = map[string]machine.Program{}
		for _, name := range namedAfter(p.Name, w.Programs) {
			p.Programs[name] = machine.Omitted
		}
	}
	p.OnInstall = func(_ context.Context, m *machine.Machine) error {
		if p.Version == standInVersion {
			m.NotTried("the package " + p.Name)
			m.SetForeign()
		}
		return errors.Join(addThings(m, p.Name, w), addPaths(m, orphans))
	}
	return p
}

// namedAfter selects the names and paths that are named like a package.
func namedAfter(pkg string, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !namedLike(commonFolder.ReplaceAllString(name, ""), pkg) })
}

func addThings(m *machine.Machine, pkg string, w Wanted) error {
	return errors.Join(addAccounts(m, namedAfter(pkg, w.Accounts)), addPaths(m, namedAfter(pkg, w.Paths)))
}

func addAccounts(m *machine.Machine, names []string) (err error) {
	uid := 900
	for _, name := range names {
		for _, taken := m.UserByID(uid); taken; _, taken = m.UserByID(uid) {
			uid++
		}
		if _, exists := m.User(name); !exists {
			err = errors.Join(err, m.AddUser(machine.User{Name: name, UID: uid, Shell: "/usr/sbin/nologin", SkipCreate: true}))
		}
	}
	return err
}

func addPaths(m *machine.Machine, names []string) (err error) {
	for _, name := range names {
		dir, file := path.Split(name)
		err = errors.Join(err, m.FS.MkdirAll(dir, 0o755))
		if _, missing := m.FS.Lstat(name); file != "" && errors.Is(missing, fs.ErrNotExist) {
			err = errors.Join(err, m.FS.WriteFile(name, nil, 0o644))
		}
	}
	return err
}
