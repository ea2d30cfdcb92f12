package updates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
)

// LVMConf has the filter that hides the disks of guests from the node's LVM.
const LVMConf = "/etc/lvm/lvm.conf"

const (
	lvmDefaults = "# Settings of LVM: see lvm.conf(5).\ndevices {\n\t# global_filter = [ \"a|.*|\" ]\n}\n"
	lvmMarker   = "# added by pve-manager to avoid scanning"

	enterpriseFile   = "/etc/apt/sources.list.d/pve-enterprise.sources"
	enterpriseSource = "Types: deb\nURIs: https://enterprise.proxmox.com/debian/pve\nSuites: trixie\nComponents: pve-enterprise\nSigned-By: /usr/share/keyrings/proxmox-archive-keyring.gpg\n"

	// fixedOpenSSH is the first version whose listener accepts logins while trixie's version is only unpacked.
	fixedOpenSSH = "1:9.2p1-2+deb12u7"
)

// configureBookworm sets up the files and services of a node of 8 that the next release affects.
func (n *Node) configureBookworm(ctx context.Context) error {
	m := n.Machine
	m.AddUnit(machine.Unit{Name: "lxcfs.service", Description: "FUSE filesystem for LXC", Enabled: true, Command: "/usr/bin/lxcfs /var/lib/lxcfs"})
	if err := errors.Join(m.FS.MkdirAll("/etc/lvm", 0o755), ship(m, "lvm2", LVMConf, lvmDefaults), n.addLVMFilter()); err != nil {
		return err
	}
	m.OnPower(func(up bool) {
		if up {
			_ = n.writeLXCFSPID() // a full disk does not stop a boot
		} else if n.chronyDown.Swap(false) {
			m.BreakUnit("chrony", "")
		}
	})
	return errors.Join(m.StartUnit(ctx, "lxcfs"), n.writeLXCFSPID())
}

func (n *Node) writeLXCFSPID() error {
	unit, _ := n.Machine.Unit("lxcfs")
	return n.Machine.FS.WriteFile("/run/lxcfs.pid", fmt.Appendf(nil, "%d\n", unit.MainPID), 0o644)
}

// addLVMFilter is what pve-manager does to an lvm.conf without its mark. An admin's own filter does not come back.
func (n *Node) addLVMFilter() error {
	text, _ := n.Machine.FS.ReadFile(LVMConf) // a missing file is left alone
	if len(text) == 0 || strings.Contains(string(text), lvmMarker) {
		return nil
	}
	text = fmt.Appendf(text, "devices {\n\t%s\n\tglobal_filter=[\"r|/dev/zd.*|\",\"r|/dev/rbd.*|\"]\n}\n", lvmMarker)
	return n.Machine.FS.WriteFile(LVMConf, text, 0o644)
}

// withScripts adds what a package of trixie does to a node that runs bookworm.
func (n *Node) withScripts(p machine.Package, next cluster.Release) machine.Package {
	m, usual := n.Machine, p.OnInstall
	also := func(script func(context.Context) error) {
		p.OnInstall = func(ctx context.Context, m *machine.Machine) error { return errors.Join(script(ctx), usual(ctx, m)) }
	}
	switch p.Name {
	case "base-files":
		p.OnUnpack = func(machine.Package) error { return m.SetDebian(next.Codename) }
	case "libc6":
		p.Question = "Restart services without asking?"
	case "lvm2":
		p.Conffiles = map[string]string{LVMConf: lvmDefaults + "# as of " + p.Version + "\n"}
	case "lxcfs":
		p.Libraries = []machine.Library{{Path: "/usr/lib/x86_64-linux-gnu/lxcfs/liblxcfs.so", UsedBy: []string{"lxcfs"}}}
	case "openssh-server":
		p.OnUnpack = func(old machine.Package) error {
			if machine.CompareVersions(old.Version, fixedOpenSSH) < 0 {
				m.ExitUnit("ssh", 255)
			}
			return nil
		}
		also(func(ctx context.Context) error { return m.StartUnit(ctx, "ssh") })
	case "chrony":
		also(func(context.Context) error {
			if m.BootedDebian() != next.Codename {
				n.chronyDown.Store(true)
				m.BreakUnit("chrony", "the new chronyd does not start before a reboot")
				m.ExitUnit("chrony", 1)
			}
			return nil
		})
	case "pve-manager":
		p.Conffiles[enterpriseFile] = enterpriseSource
		also(func(context.Context) error { return errors.Join(n.addLVMFilter(), n.become(next)) })
	}
	return p
}

// become makes the node one of the next release, with the versions of its packages that are installed.
func (n *Node) become(next cluster.Release) error {
	next.Packages = slices.Clone(next.Packages)
	for i, p := range next.Packages {
		have, _ := n.Machine.Installed(p.Name)
		next.Packages[i].Version = have.Version
	}
	next.Packages = slices.DeleteFunc(next.Packages, func(p cluster.Package) bool { return p.Version == "" })
	return n.Node.SetRelease(next)
}
