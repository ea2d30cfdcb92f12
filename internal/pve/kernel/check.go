package kernel

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// These characters mean nothing to the shell within quotes, to GRUB or to modprobe.
var (
	plainArgument = lazy.Compile(`^\w[\w.-]*(=[\w.,:=/@+%!^~*-]*)?$`)
	plainValue    = lazy.Compile(`^[\w.,:;=/@+%!^~*-]*$`)
	plainName     = lazy.Compile(`^\w+$`)
	plainOption   = lazy.Compile(`^\w+\.\w[\w.]*$`)
)

// Check reports whether a setting can be declared with a value.
func (k Setting) Check(value string) error {
	switch {
	case k.Kind == Argument && slices.Contains(protected, k.Name):
		return fmt.Errorf("%q is needed to mount the root file system, so pxrun does not change it", cmp.Or(value, k.Name))
	case k.Kind == Argument:
		for a := range strings.SplitSeq(cmp.Or(value, k.Name), " ") {
			if !plainArgument.MatchString(a) || ArgumentOf(a) != k {
				return fmt.Errorf("%q is not a single boot argument: write KEY or KEY=VALUE, without spaces, quotes, $ or ;", cmp.Or(value, k.Name))
			}
		}
	case k.Kind == Menu:
		return checkMenu(k, value)
	case k.Kind == Option && !plainOption.MatchString(k.Name):
		return fmt.Errorf("%q is not a valid kernel module name with a parameter", k.Name)
	case (k.Kind == Load || k.Kind == Blacklist) && !plainName.MatchString(k.Name):
		return fmt.Errorf("%q is not a valid kernel module name", k.Name)
	case !plainValue.MatchString(value):
		return fmt.Errorf("%s: %q must be one word without quotes", k, value)
	}
	return nil
}

// readable refuses a node on which some settings cannot even be compared.
func (s State) readable(want Values) *module.Diagnosis {
	switch arguments := slices.ContainsFunc(want.Sorted(), func(k Setting) bool { return k.Kind == Argument }); {
	case !arguments || s.argumentsKnown():
		return nil
	case s.loader() == grub:
		return &module.Diagnosis{Saw: "the shell cannot evaluate /etc/default/grub or a file in grub.d", Fix: "correct these files until update-grub succeeds"}
	case s.loader() == systemdBoot:
		return &module.Diagnosis{Saw: "the first line of " + cmdlineFile + " has no root=", Fix: "copy /proc/cmdline into that file, without initrd=…"}
	}
	return &otherLoader
}

var otherLoader = module.Diagnosis{
	Saw: "the node was not booted by its own GRUB, or by systemd-boot through proxmox-boot-tool",
	Fix: "configure the boot loader manually, and exclude this node from the task",
}

// refuse judges a value that is to be set. after is all that will be configured.
func (s State) refuse(k Setting, after Values) *module.Diagnosis {
	switch name := k.Module(); {
	case k.Kind == Pin:
		return s.refusePin(after[k])
	case k.Kind == Argument:
		return s.refuseArgument(k, after[k])
	case after[k] == "":
	case k.Kind == Menu:
		return s.refuseMenu(k)
	case k.Kind != Load && s.builtIn(name):
		return &module.Diagnosis{Saw: name + " is built into the kernel, so modprobe.d has no effect on it",
			Fix: "use a boot argument: " + name + ".PARAMETER=VALUE"}
	case k.Kind == Blacklist && s.drives(name) != "":
		return &module.Diagnosis{Saw: name + " is the driver of the connected NIC " + s.drives(name),
			Fix: "remove the module from the \"blacklist\" argument, or take that NIC down first"}
	case k.Kind != Blacklist && !s.loaded(name) && !slices.Contains(s.facts["module"], name):
		return &module.Diagnosis{Saw: "kernel " + s.fact("running") + " has no module " + name, Fix: "correct the name, or install the module. " +
			"If the name is an alias, find the real name with modinfo"}
	case k.Kind == Load && !s.loaded(name) && s.modprobe()[Setting{replaced, name}] != "":
		return &module.Diagnosis{Saw: "an install line in " + s.source(Setting{replaced, name}) + " keeps " + name + " from being loaded", Fix: "remove that line"}
	case k == ARCMax || k == ARCMin:
		return s.refuseARC(after)
	}
	return nil
}

// refuseArgument finds the arguments with which the node would boot without its network.
func (s State) refuseArgument(k Setting, value string) *module.Diagnosis {
	switch now, _ := s.running(k, value); k.Name {
	case "net.ifnames":
		if strings.HasSuffix(now, "=0") != strings.HasSuffix(value, "=0") {
			return &module.Diagnosis{
				Saw: "a change of net.ifnames renames the NICs, so the node would boot without its network",
				Fix: "change net.ifnames and /etc/network/interfaces manually, while you have console access to the node",
			}
		}
	case namingScheme.Name:
		if s.has("renamed") {
			return &module.Diagnosis{
				Saw: "this naming scheme renames " + strings.Join(s.facts["renamed"], ", ") + ", so the node could boot without its network",
				Fix: "first give these NICs fixed names in .link files, as pve-network-interface-pinning generate does, and reboot",
			}
		}
	case "modprobe.blacklist", "module_blacklist":
		for _, name := range strings.FieldsFunc(Canonical(value), func(r rune) bool { return strings.ContainsRune(" =,", r) }) {
			if nic := s.drives(name); nic != "" {
				return &module.Diagnosis{Saw: name + " is the driver of the connected NIC " + nic,
					Fix: "remove the module from " + k.Name + ", or take that NIC down first"}
			}
		}
	}
	return nil
}

func (s State) refusePin(version string) *module.Diagnosis {
	switch {
	case s.loader() == unknownLoader:
		return &otherLoader
	case s.has("empty-list"):
		return &module.Diagnosis{Saw: EmptyList + " keeps proxmox-boot-tool from writing pins to GRUB", Fix: EmptyListFix}
	case s.has("once"):
		return &module.Diagnosis{
			Saw: "a kernel is pinned for one boot, or a reboot with fallback_kernel has not finished",
			Fix: "finish that run with pxrun resume or pxrun release; or run proxmox-boot-tool kernel unpin --next-boot",
		}
	case version != "" && !slices.Contains(s.facts["kernel"], version):
		return &module.Diagnosis{
			Saw: "kernel " + version + " is not installed with its initramfs",
			Fix: "install the kernel first, or pin one of " + strings.Join(s.facts["kernel"], ", "),
		}
	}
	return nil
}

// refuseARC finds the limits that ZFS would silently ignore.
func (s State) refuseARC(after Values) *module.Diagnosis {
	const mib, leastMin, leastMax = 1 << 20, 32 << 20, 64 << 20
	most, least := number(after[ARCMax]), number(after[ARCMin])
	if least == 0 {
		least = max(s.memory()/32, leastMin, number(s.parameters[ARCMin.Name]))
	}
	switch {
	case least < leastMin || most != 0 && most < leastMax:
		return &module.Diagnosis{Saw: "ZFS ignores a zfs_arc_min below 32 MiB and a zfs_arc_max below 64 MiB", Fix: "raise the value"}
	case max(most, least) >= s.memory():
		return &module.Diagnosis{Saw: fmt.Sprintf("the limit of the ZFS cache is not below the node's memory of %d MiB", s.memory()/mib), Fix: "lower the value"}
	case most != 0 && most <= least:
		return &module.Diagnosis{
			Saw: fmt.Sprintf("ZFS ignores a zfs_arc_max of %d MiB, which is not above zfs_arc_min of %d MiB", most/mib, least/mib),
			Fix: "set a lower zfs_arc_min, or a higher zfs_arc_max",
		}
	}
	return nil
}
