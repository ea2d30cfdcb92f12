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
	// Paths are empty files in /etc, or folders if they end in a slash.
	Paths []string `json:"paths,omitempty"`
	// Programs succeed and do nothing. Accounts are users, each with its group.
	Programs []string `json:"programs,omitempty"`
	Accounts []string `json:"accounts,omitempty"`
	// Sysctls are there from the start, with the value "unknown".
	Sysctls []string `json:"sysctls,omitempty"`
}

// standInVersion is older than any that the repositories may get later.
const standInVersion = "0~stand-in"

var (
	// modelled names what comes and goes with the lab's own repositories and packages.
	modelled = regexp.MustCompile(`^(ceph|corosync|proxmox-kernel-[0-9]|pve-?(ha|cluster)|multipathd|rsyslog)`)
	// onEveryNode are units of a real node that the lab lacks.
	onEveryNode = []string{"apparmor", "ksmtuned", "lxcfs", "postfix", "rpcbind", "smartd", "smartmontools", "zfs-zed"}
	nameWord    = regexp.MustCompile(`[a-z0-9]{3,}`)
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
		all = append(all, h.standIns...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// standIn gives the machine what it lacks of the spec's Wanted.
func (h *host) standIn() error {
	m, w := h.machine, h.spec.Wanted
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
		case h.spec.PVE != "" && slices.Contains(onEveryNode, strings.TrimSuffix(name, ".service")):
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
	return nil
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
	return machine.Unit{Name: name, Description: "stand-in", Enabled: true, OnReload: func(context.Context) error { return nil }}
}

// fill gives a package what is named like it.
func (h *host) fill(p machine.Package, units []string) machine.Package {
	w := h.spec.Wanted
	for _, name := range units {
		orphan := !slices.ContainsFunc(w.Packages, func(pkg string) bool { return namedLike(name, pkg) })
		if namedLike(name, p.Name) || orphan && p.Version == standInVersion {
			p.Units = append(p.Units, h.emptyUnit(name))
		}
	}
	own := func(kind string, names []string, word func(string) string) (list []string) {
		for _, name := range names {
			if namedLike(word(name), p.Name) {
				list, h.standIns = append(list, name), append(h.standIns, kind+" "+name)
			}
		}
		return list
	}
	if p.Programs == nil {
		p.Programs = map[string]machine.Program{}
		for _, name := range own("program", w.Programs, path.Base) {
			p.Programs[name] = func(context.Context, *machine.Proc) int { return 0 }
		}
	}
	accounts := own("account", w.Accounts, path.Base)
	paths := own("path", w.Paths, func(name string) string { return strings.TrimPrefix(strings.TrimPrefix(name, "/etc/"), "default/") })
	p.OnInstall = func(_ context.Context, m *machine.Machine) error {
		return errors.Join(addAccounts(m, accounts), addPaths(m, paths))
	}
	return p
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
