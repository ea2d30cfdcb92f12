package guestconf

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// Arch is the option arch, as the task declares it.
func (w Want) Arch() string { return w.wishes["arch"].props[""] }

// FirstImage is the first image that a disk is made from; "" if there is none.
func (w Want) FirstImage() string {
	for _, key := range sorted(w.wishes) {
		if disk := w.wishes[key]; disk.image != "" && !disk.cdrom {
			return disk.image
		}
	}
	return ""
}

var (
	x86Image = lazy.Compile(`[-_.](amd64|x86[-_]64|i386)[-_.]`)
	armImage = lazy.Compile(`[-_.](arm64|aarch64)[-_.]`)
)

// ImageArch is the architecture that the name of an image or a template mentions; "" if it mentions none.
func ImageArch(image string) string {
	switch name := path.Base(image); {
	case armImage.MatchString(name):
		return guest.ARM
	case x86Image.MatchString(name):
		return guest.X86
	}
	return ""
}

// NativeArch is the architecture that a guest's system was installed for; "" if its config does not tell.
func NativeArch(c Config) string {
	arch := c.Next["arch"]
	if c.Kind == guest.CT {
		return map[string]string{"amd64": guest.X86, "i386": guest.X86, "arm64": guest.ARM, "armhf": guest.ARM}[arch]
	}
	cpu := formatOf(c.Kind, "cpu").parse(c.Next["cpu"])["cputype"]
	machine := formatOf(c.Kind, "machine").parse(c.Next["machine"])["type"]
	switch {
	case arch != "":
		return arch
	case strings.HasPrefix(machine, "virt"):
		return guest.ARM
	case machine != "",
		cpu != "" && !armCPU.MatchString(cpu),
		c.Next["bios"] != "ovmf" && c.Next["args"] == "",
		slices.ContainsFunc(sorted(c.Next), func(key string) bool { return family(key) == "ide" }):
		return guest.X86
	}
	return ""
}

// defaultCPU is the CPU type of a new VM that declares none.
func defaultCPU(want Want, env Env) string {
	native := cmp.Or(env.Arch, guest.X86)
	arch := cmp.Or(want.Arch(), native)
	emulated := arch != native || !config.Bool(cmp.Or(want.wishes["kvm"].props[""], "1"))
	switch {
	case arch == guest.ARM && emulated:
		return "max"
	case arch == guest.ARM:
		return "host"
	case emulated || env.CPU == "": // emulation lacks features of the nodes' CPUs, and Linux hangs at boot with x86-64-v3 or v4
		return "x86-64-v2-AES"
	}
	return env.CPU
}

// addEFIDisk puts an EFI disk without Secure Boot beside the first disk. Without it, a VM loses its boot entries at each stop.
func addEFIDisk(wishes map[string]wish) {
	if _, declared := wishes["efidisk0"]; declared || wishes["bios"].props[""] != "ovmf" {
		return
	}
	for _, key := range sorted(wishes) {
		if disk := wishes[key]; disk.Storage != "" && !disk.gone() {
			wishes["efidisk0"] = wish{props: properties{"pre-enrolled-keys": "0"}, Space: Space{Storage: disk.Storage}}
			return
		}
	}
}

var armCPU = lazy.Compile(`^(host$|max$|a64fx$|cortex-|neoverse-|custom-)`)

// armRules are about hardware that Proxmox VE stores for an arm64 VM, but cannot start it with.
var armRules = []rule{
	{atStart, "cpu", `give the VM the CPU type "host", or "max" if KVM is disabled`, func(s *subject) string {
		name := s.p["cputype"]
		if !s.arm() || name == "" {
			return ""
		}
		accelerated := s.node().Arch == guest.ARM && s.on("kvm")
		withKVM := oneOf(name, "host max cortex-a53 cortex-a57") || strings.HasPrefix(name, "custom-")
		return cmp.Or(
			say(!armCPU.MatchString(name), "arm64 has no CPU type %s", name),
			say(accelerated && !withKVM, "KVM on arm64 cannot run the CPU type %s", name))
	}},
	{atStart, "ide", "use a slot such as scsi2, with a VirtIO SCSI controller", func(s *subject) string {
		return say(s.arm(), "arm64 has no IDE bus for %s", s.key)
	}},
	{atStart, "machine", "remove the \"machine\" argument, or set it to \"virt\"", func(s *subject) string {
		pc := s.q35() || strings.HasPrefix(s.p["type"], "pc")
		return say(s.arm() && pc, "arm64 has no machine type %s", s.get("machine"))
	}},
	{atStart, "", "add a uefi block", func(s *subject) string { // args may name a kernel or other firmware
		return say(s.arm() && s.get("bios") != "ovmf" && s.After.Next["args"] == "", "an arm64 VM boots only with UEFI")
	}},
}

func (s *subject) arm() bool { return cmp.Or(s.get("arch"), s.node().Arch) == guest.ARM }
