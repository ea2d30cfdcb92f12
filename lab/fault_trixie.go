package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/updates"
)

// trixieFaults are states of apt on a node of 8 that do harm in the upgrade to 9.
func trixieFaults(add addKind) {
	on8 := func(name, summary, value string, strike func(e *aptEdits, value string)) {
		add(name, summary, value, true, func(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
			if h.machine.Debian() != "bookworm" {
				return nil, fmt.Errorf("%s is not a Proxmox VE 8 node", h.spec.Name)
			}
			e := &aptEdits{h: h}
			if strike(e, f.Value); e.err != nil {
				return nil, errors.Join(e.err, e.revert())
			}
			return e.revert, nil
		})
	}
	on8("apt-forgotten", "only Debian's sources were switched to trixie: apt would remove proxmox-ve", "", (*aptEdits).forgetProxmox)
	on8("apt-incomplete", "a package is missing from the trixie repositories", "package (default: pve-cluster)", (*aptEdits).withhold)
	on8("apt-firmware", "a Debian firmware package conflicts with pve-firmware in Proxmox VE 9", "", (*aptEdits).addFirmware)
	on8("apt-foreign", "a third-party repository has no suite for trixie, and apt in trixie rejects its key", "", (*aptEdits).addForeign)
	on8("apt-manual", "a manually installed package needs the Python of bookworm: the upgrade removes it", "package (default: raid-tool)", (*aptEdits).addManual)
	on8("apt-pin", "a package is pinned to its installed version", "package (default: pve-manager)", (*aptEdits).pin)
	on8("apt-unsubscribed", "the node has no subscription: the enterprise repository that Proxmox VE 9 enables returns 401", "", (*aptEdits).unsubscribe)
	on8("openssh-old", "sshd accepts no logins while its new package is unpacked but not yet configured", "", (*aptEdits).ageOpenSSH)
	on8("lvm-filter", "lvm.conf has the admin's own global_filter, which is lost if the file is replaced", "", (*aptEdits).filterLVM)
}

// aptEdits collects the errors of a fault's changes, and how to revert the changes.
type aptEdits struct {
	h     *host
	undos []func() error
	err   error
}

func (e *aptEdits) did(err error, undo func() error) {
	if e.err = errors.Join(e.err, err); err == nil {
		e.undos = append(e.undos, undo)
	}
}

func (e *aptEdits) revert() (err error) {
	for _, undo := range slices.Backward(e.undos) {
		err = errors.Join(err, undo())
	}
	return err
}

func (e *aptEdits) create(path, text string) {
	files := e.h.machine.FS
	e.did(files.WriteFile(path, []byte(text), 0o644), func() error { return files.RemoveAll(path) })
}

// rewrite edits a file if it exists.
func (e *aptEdits) rewrite(path string, edit func(string) string) {
	files := e.h.machine.FS
	old, err := files.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err == nil {
		err = files.WriteFile(path, []byte(edit(string(old))), 0o644)
	}
	e.did(err, func() error { return files.WriteFile(path, old, 0o644) })
}

func (e *aptEdits) rewriteSources(edit func(string) string) {
	e.rewrite("/etc/apt/sources.list", edit)
	entries, _ := e.h.machine.FS.ReadDir("/etc/apt/sources.list.d") // the folder is optional
	for _, entry := range entries {
		e.rewrite("/etc/apt/sources.list.d/"+entry.Name, edit)
	}
}

func (e *aptEdits) install(p machine.Package) {
	m, ctx := e.h.machine, e.h.lab.ctx
	if _, there := m.Installed(p.Name); there || !foreignPackage.MatchString(p.Name) {
		e.err = fmt.Errorf("%q is installed already, or not a valid package name", p.Name)
		return
	}
	e.did(m.Install(ctx, p), func() error { return m.Remove(ctx, p.Name, true) })
}

var debianSuite = regexp.MustCompile(`bookworm(\S* main)`)

func (e *aptEdits) forgetProxmox(string) {
	e.rewriteSources(func(text string) string { return debianSuite.ReplaceAllString(text, "trixie$1") })
}

func (e *aptEdits) withhold(name string) {
	m, name := e.h.machine, cmp.Or(name, "pve-cluster")
	meant := func(p machine.Package) bool { return p.Name == name && p.Suite == "trixie" }
	gone := slices.DeleteFunc(m.Published(), func(p machine.Package) bool { return !meant(p) })
	if len(gone) == 0 {
		e.err = fmt.Errorf("trixie has no package %q", name)
		return
	}
	m.Unpublish(meant)
	e.did(nil, func() error { m.Publish(gone...); return nil })
}

func (e *aptEdits) addFirmware(string) {
	e.install(machine.Package{Name: updates.RivalFirmware, Version: "1.4.0-108-gd856466+dfsg1-1.3+deb12u1", Arch: "all"})
}

func (e *aptEdits) addForeign(string) {
	const uri = "https://packages.example.com/agent"
	e.create("/etc/apt/sources.list.d/agent.list", "deb "+uri+" bookworm main\n")
	agent := machine.Package{Name: "example-agent", Version: "2.4-1", Repo: uri, Suite: "bookworm"}
	e.h.machine.Publish(agent)
	e.install(agent)
	e.did(nil, changeFaults(e.h.machine, func(f *machine.AptFaults) { f.Abandoned = []string{uri} }, func(f *machine.AptFaults) { f.Abandoned = nil }))
}

func (e *aptEdits) addManual(name string) {
	e.install(machine.Package{Name: cmp.Or(name, "raid-tool"), Version: "1.0-1", Repo: "file:/root", Depends: []string{"python3 (<< 3.12)"}})
}

func (e *aptEdits) pin(name string) {
	p, ok := e.h.machine.Installed(cmp.Or(name, "pve-manager"))
	if !ok {
		e.err = fmt.Errorf("package %q is not installed on %s", name, e.h.spec.Name)
		return
	}
	e.create("/etc/apt/preferences.d/"+p.Name+".pref", fmt.Sprintf("Package: %s\nPin: version %s\nPin-Priority: 1001\n", p.Name, p.Version))
}

func (e *aptEdits) unsubscribe(string) {
	renew := func() error {
		p := machine.Proc{Argv: []string{"/usr/bin/pvesubscription", "update"}, Stdout: io.Discard, Stderr: io.Discard}
		if status := e.h.machine.Exec(e.h.lab.ctx, p); status != 0 {
			return fmt.Errorf("pvesubscription update: exit %d", status)
		}
		return nil
	}
	e.did(nil, renew) // once the key is back
	e.rewriteSources(strings.NewReplacer("https://enterprise.", "http://download.", "enterprise", "no-subscription").Replace)
	e.rewrite("/etc/subscription", func(string) string { return "" })
	e.err = errors.Join(e.err, renew())
}

func (e *aptEdits) ageOpenSSH(string) {
	const name, old = "openssh-server", "1:9.2p1-2+deb12u5"
	m := e.h.machine
	current, _ := m.Installed(name)
	m.Publish(machine.Package{Name: name, Version: current.Version, Repo: "debian", Suite: "bookworm", Depends: current.Depends})
	m.Record(name, func(p *machine.Package) { p.Version = old })
	e.did(nil, func() error {
		m.Record(name, func(p *machine.Package) {
			if p.Version == old {
				p.Version = current.Version
			}
		})
		return nil
	})
}

func (e *aptEdits) filterLVM(string) {
	e.rewrite(updates.LVMConf, strings.NewReplacer(`global_filter=[`, `global_filter=["r|/dev/mapper/guests-.*|",`).Replace)
}
