package major

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// Removals are the packages that an upgrade removes, by kind.
type Removals struct {
	// Vital packages make the node, boot it or keep it reachable. Nothing allows their removal.
	Vital []string
	// Replaced packages have a successor in the same transaction.
	Replaced []string
	// Unneeded packages were installed as dependencies.
	Unneeded []string
	// Manual packages were asked for by somebody.
	Manual []string
}

var vitalPackages = []string{
	"pve-firmware", "proxmox-default-kernel", "proxmox-kernel-helper", "lxc-pve", "lxcfs", "corosync-qdevice", backupServer,
	"ifupdown2", "openvswitch-switch", "openssh-server", "grub-pc", "grub-efi-amd64", "grub-efi-arm64", "shim-signed", "systemd-boot-efi",
	"systemd", "systemd-sysv", "udev", "lvm2", "zfsutils-linux", "zfs-initramfs", "cryptsetup-initramfs", "multipath-tools", "open-iscsi",
}

// droppedPackages left Python's standard library. An installer may have marked them as manual, but nobody asked for them.
var droppedPackages = []string{"python3-distutils", "python3-lib2to3"}

func isVital(name string) bool {
	return packages.MakesNode(name) || slices.Contains(vitalPackages, name)
}

var (
	// runtimeName matches libraries and interpreters. A server such as postgresql-15 is not replaced by the next: its data stay behind.
	runtimeName   = lazy.Compile(`^(lib|python3\.|perl-modules-)`)
	versionInName = lazy.Compile(`[0-9][0-9.-]*`)
)

// lineage is what the names of a package and its successors share: libssl3 and libssl3t64, libperl5.36 and libperl5.40.
func lineage(name string) string {
	name = strings.Replace(name, "t64", "", 1)
	if runtimeName.MatchString(name) {
		return versionInName.ReplaceAllString(name, "#")
	}
	return name
}

// SortRemovals sorts the removals of the state's upgrade by kind.
func SortRemovals(s packages.State, r Relations) Removals {
	var replaced, arriving []string
	for _, c := range s.Upgrade.Installs {
		replaced = append(replaced, r.matching(c.Name, "Replaces", s.Versions)...)
		replaced = append(replaced, r.matching(c.Name, "Provides", s.Versions)...)
		if c.From == "" {
			arriving = append(arriving, lineage(c.Name))
		}
	}
	var out Removals
	for _, c := range s.Upgrade.Removes {
		switch {
		case isVital(c.Name), s.Boot.NeedsPackage(c.Name) != "":
			out.Vital = append(out.Vital, c.Name)
		case slices.Contains(replaced, c.Name), slices.Contains(arriving, lineage(c.Name)):
			out.Replaced = append(out.Replaced, c.Name)
		case slices.Contains(r.automatic, c.Name), slices.Contains(droppedPackages, c.Name):
			out.Unneeded = append(out.Unneeded, c.Name)
		default:
			out.Manual = append(out.Manual, c.Name)
		}
	}
	return out
}

// versionsAfter are the packages that the node has after the state's upgrade.
func versionsAfter(s packages.State) map[string]string {
	after := maps.Clone(s.Versions)
	for _, c := range s.Upgrade.Removes {
		delete(after, c.Name)
	}
	for _, c := range s.Upgrade.Installs {
		after[c.Name] = c.To
	}
	return after
}

// culprits explains why apt would remove vital packages, as far as the facts show.
func culprits(s packages.State, r Relations, vital []string) []string {
	var out []string
	after, wanted := versionsAfter(s), map[string]string{}
	for _, name := range vital {
		wanted[name] = cmp.Or(r.candidates[name]["Version"], s.Versions[name])
		if slices.Contains(releasePackages, name) && !packages.AtLeast(wanted[name], "9") {
			out = append(out, fmt.Sprintf("the sources and pins offer only %s %s", name, wanted[name]))
		}
	}
	for _, field := range []string{"Conflicts", "Breaks"} {
		for _, name := range vital {
			for _, other := range r.matching(name, field, after) {
				out = withWords(out, other+" conflicts with "+name)
			}
		}
		for _, c := range s.Upgrade.Installs {
			for _, name := range r.matching(c.Name, field, wanted) {
				out = withWords(out, c.Name+" conflicts with "+name)
			}
		}
	}
	if len(out) == 0 && r.unmet != "" {
		out = append(out, "an attempt to keep these packages fails with: "+r.unmet)
	}
	if len(s.Held) > 0 {
		out = append(out, "on hold: "+strings.Join(s.Held, ", "))
	}
	if len(out) == 0 && len(s.Upgrade.KeptBack) > 0 {
		out = append(out, "apt cannot upgrade "+strings.Join(s.Upgrade.KeptBack, ", "))
	}
	return out
}
