package guestconf

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// ShowCommand is qm showcmd for the config with its pending changes, which qm itself leaves out. It takes a VM's ID, or 0
// for an empty config, and fails with what a start would say before it runs QEMU.
const ShowCommand = `perl -MPVE::QemuServer -MPVE::RPCEnvironment -e 'PVE::RPCEnvironment->setup_default_cli_env();
my $c = $ARGV[0] ? PVE::QemuConfig->load_current_config($ARGV[0]) : {}; *PVE::QemuConfig::load_config = sub { $c };
PVE::QemuServer::vm_commandline(PVE::Storage::config(), $ARGV[0] || 999999999)' "$1"`

var processorRules = []rule{
	{atStart, "", "reduce cores or sockets", func(s *subject) string {
		cpus := s.node().CPUs
		return say(cpus > 0 && s.cores() > cpus, "the VM has %d cores in total, but the node has only %d CPUs", s.cores(), cpus)
	}},
	{atStart, "vcpus", "lower vcpus, or raise cores", func(s *subject) string {
		return say(s.number("vcpus") > s.cores(), "vcpus is %s, but the VM has only %d cores in total", s.get("vcpus"), s.cores())
	}},
	{atUpdate, "vcpus", "restart the VM with the new number of cores first, then raise vcpus", func(s *subject) string {
		now := s.Before.Current
		cores := max(number(now["cores"]), 1) * max(number(now["sockets"]), 1)
		return say(s.Running && strings.Contains(now["hotplug"], "cpu") && s.number("vcpus") > cores,
			"cannot hot-plug %s vcpus: the VM was started with %d cores", s.get("vcpus"), cores)
	}},
	{atStart, "", "enable virtualization in the node's firmware, or disable \"kvm\" in the \"options\" argument", func(s *subject) string {
		flags := s.node().Flags
		return say(s.on("kvm") && flags["lm"] && !flags["vmx"] && !flags["svm"] && s.host.Holds("! "+ShowCommand, "0"),
			"the node has no KVM")
	}},
	{atWrite | atStart, "cpu", "correct the cpu argument; the name of a custom CPU type starts with \"custom-\"", func(s *subject) string {
		name := strings.Replace(s.get("cpu"), "Icelake-Client", "Icelake-Server", 1)
		if oneOf(name, "host kvm64") || len(guest.CPULevel(name)) > 0 || s.get("arch") != "" {
			return ""
		}
		return s.unlisted("cpu", "CPU type", name)
	}},
	{atWrite, "cpu", "define a custom CPU type with this setting in /etc/pve/virtual-guest/cpu-models.conf", func(s *subject) string {
		flags := slices.ContainsFunc(s.After.Guest(s.ID, "").Ties, func(t guest.Tie) bool { return t.Option == "cpu.flags" })
		return say(flags || s.p["reported-model"] != "", "cpu has a flag or a reported-model that is allowed only in a custom CPU type")
	}},
	{atStart, "cpu", "choose a CPU type and flags that the node supports", func(s *subject) string {
		flags, needed := s.node().Flags, s.cpuFlags()
		missing, found := lists.Find(needed, func(flag string) bool { return !flags[flag] })
		if !found || !flags["lm"] || !s.on("kvm") || s.get("cpu") == "host" {
			return ""
		}
		return fmt.Sprintf("cpu %s needs the flag %s, which the node's CPUs do not have", s.get("cpu"), missing)
	}},
	{atStart, "cpu", "choose a 64-bit CPU type", func(s *subject) string {
		old := oneOf(s.get("cpu"), "486 pentium pentium2 pentium3 coreduo athlon kvm32 qemu32")
		return say(old && s.get("bios") == "ovmf", "UEFI does not run on the 32-bit CPU type %s", s.get("cpu"))
	}},
}

var memoryRules = []rule{
	{atStart, "", "reduce memory", func(s *subject) string {
		n, mib := s.node(), int64(s.number("memory"))
		wrong := mib<<20 > n.Memory // pinned memory is taken at once
		if s.get("hugepages") == "" && len(s.all("hostpci")) == 0 {
			// Linux grants any single mapping that fits into memory and swap. Each NUMA node is one.
			mapping := int64(s.bootMemory()/s.numaNodes()) << 20
			wrong = n.Memory > 0 && mapping > n.Memory+n.Swap && s.host.Holds("! grep -qx 1 /proc/sys/vm/overcommit_memory")
		}
		return say(n.Memory > 0 && wrong, "the VM has %d MiB of memory, but the node has only %d MiB", mib, n.Memory>>20)
	}},
	{atUpdate, "memory balloon", "lower balloon, or raise memory", func(s *subject) string {
		return say(s.number("balloon") > s.number("memory"), "balloon is %s MiB, more than the VM's memory of %s MiB", s.get("balloon"), s.get("memory"))
	}},
	{atStart, "hotplug hugepages", "enable numa in options", func(s *subject) string {
		return say(!s.on("numa") && (s.key == "hugepages" || s.plugsMemory()), "%s = %s needs NUMA", s.key, s.get(s.key))
	}},
	{atStart, "hotplug", "remove memory from hotplug", func(s *subject) string {
		others := append(s.all("numa"), s.all("virtiofs")...)
		return say(s.plugsMemory() && len(others) > 0, "memory hotplug does not work with %s", strings.Join(others, ", "))
	}},
	{atStart, "hotplug", "change the memory size, or remove the value \"memory\" from the hotplug option", func(s *subject) string {
		size, module := s.bootMemory(), max(512, s.number("hugepages"))
		for n := 0; size < s.number("memory"); n++ {
			size += module << (n / 32) // each 32 modules are twice as large as those before
		}
		return say(size != s.number("memory"), "memory hotplug does not support %s MiB; the next valid size is %d MiB", s.get("memory"), size)
	}},
	{atStart, "numa", "change the memory size, the number of sockets or the NUMA nodes", func(s *subject) string {
		sum := 0
		for _, key := range s.all("numa") {
			sum += number(config.ParseProperties(s.get(key), "")["memory"])
		}
		wrong := sum > 0 && sum != s.bootMemory() || sum == 0 && s.bootMemory()<<8%s.numaNodes() != 0 // in pages of 4 KiB
		return say(s.key == "numa" && s.on("numa") && wrong, "the memory of the VM's %d NUMA nodes does not add up to %d MiB", s.numaNodes(), s.bootMemory())
	}},
	{atStart, "numa", "correct the NUMA option", func(s *subject) string {
		if s.key == "numa" || !s.on("numa") {
			return ""
		}
		p := config.ParseProperties(s.get(s.key), "")
		return cmp.Or(
			say(p["memory"] == "", "%s has no memory", s.key),
			say(highest(p["cpus"]) >= s.cores(), "%s refers to a CPU that does not exist: the VM has %d cores", s.key, s.cores()),
			say(p["hostnodes"] != "" && p["policy"] == "", "%s sets the property \"hostnodes\", which also requires the property \"policy\"", s.key),
			say(p["hostnodes"] == "" && s.get("hugepages") != "", "%s needs hostnodes for huge pages", s.key))
	}},
	{atStart, "hugepages", "change hugepages, memory or sockets", func(s *subject) string {
		page, last := cmp.Or(s.number("hugepages"), 2), strconv.Itoa(s.numaNodes()-1) // "any" takes the size that fits
		even := len(s.all("numa")) == 0
		return cmp.Or(
			say(even && s.bootMemory()%(page*s.numaNodes()) != 0, "the memory of each socket is not a multiple of %d MiB", page),
			say(even && last != "0" && s.missing("/sys/devices/system/node/node"+last), "the node has no NUMA node for socket %s", last))
	}},
}

var deviceRules = []rule{
	{atStart, "machine", "choose another machine version, or upgrade the node", func(s *subject) string {
		name := pinnedMachine.FindString(s.get("machine"))
		if name == "" || s.get("arch") != "" {
			return ""
		}
		return s.unlisted("machines", "machine type", name)
	}},
	{atWrite, "machine", "correct the machine argument", func(s *subject) string {
		intel, bits := s.p["viommu"] == "intel", s.p["aw-bits"]
		badForIntel := intel && !oneOf(bits, "39 48")
		return cmp.Or(say(intel && !s.q35(), "viommu=intel needs the machine type q35"),
			say(bits != "" && (s.p["viommu"] == "" || badForIntel), "aw-bits requires viommu, and must be 39 or 48 with viommu=intel"))
	}},
	{atStart, "amd-sev intel-tdx", "add a uefi block", func(s *subject) string {
		return say(s.get("bios") != "ovmf", "%s needs UEFI", s.key)
	}},
	{atCreate | atStart, "vga", "remove the clipboard property, or choose another display", func(s *subject) string {
		return say(s.p["clipboard"] == "vnc" && oneOf(family(s.p["type"]), "none serial"), "the display %s has no VNC clipboard", s.p["type"])
	}},
	{atStart, "serial parallel", "specify a device that exists on the node", func(s *subject) string {
		path := s.get(s.key)
		return say(path != "socket" && s.missing(path), "the node has no %s for %s", path, s.key)
	}},
	{atStart, "hostpci usb", "set either host or mapping", func(s *subject) string {
		return say((s.p["host"] == "") == (s.p["mapping"] == ""), "%s needs either a host or a mapping", s.key)
	}},
	{atStart, "hostpci", "change the device, the machine type or the vga option", func(s *subject) string {
		legacy := config.Bool(s.p["legacy-igd"]) && (s.q35() || s.get("vga") != "none" || config.Bool(s.p["x-vga"]) || s.p["mdev"] != "")
		return cmp.Or(say(config.Bool(s.p["pcie"]) && !s.q35(), "the property pcie of %s needs the machine type q35", s.key),
			say(legacy, "the property legacy-igd of %s needs vga = none, and cannot be combined with q35, x-vga or mdev", s.key))
	}},
	{atStart, "hostpci", "correct the address, and enable the IOMMU; see lspci", func(s *subject) string {
		for _, address := range split(s.p["host"]) {
			if s.holds(`cd /sys/bus/pci/devices && ! ls -d *"$1" *"$1".* 2>/dev/null | grep -q .`, strings.ToLower(address)) {
				s.path = "/sys/bus/pci/devices/" + address
				return fmt.Sprintf("the node has no PCI device %s for %s", address, s.key)
			}
		}
		return say(s.holds(`cd /sys/class/iommu && test -z "$(ls)"`), "%s needs an IOMMU, and the node has none", s.key)
	}},
	{atStart, "hostpci", "use another device, or stop the VM that is using the device", takenDevice},
	{atStart, "usb", "use usb0 to usb4, or give the VM a newer OS type", func(s *subject) string {
		return say(number(s.key[len("usb"):]) > 4 && !oneOf(s.get("ostype"), "l26 win8 win10 win11"), "os_type %s does not support %s", s.get("ostype"), s.key)
	}},
	{atStart, "virtiofs", "remove expose-acl", func(s *subject) string {
		return say(config.Bool(s.p["expose-acl"]) && strings.HasPrefix(s.get("ostype"), "w"), "Windows cannot mount %s with ACLs", s.key)
	}},
	{atStart, "net", "raise mtu", func(s *subject) string {
		mtu := number(s.p["mtu"]) // 1 is that of the bridge
		return say(s.p["model"] == "virtio" && s.p["bridge"] != "" && mtu > 1 && mtu < 576, "%s has an MTU below 576", s.key)
	}},
}

// takenDevice finds those that hold a PCI device at a start. VMs may share one while they are stopped, or in mediated parts,
// and a hook script may stop the other VM.
func takenDevice(s *subject) string {
	if !s.Starts || s.p["mdev"] != "" {
		return ""
	}
	var holders []string
	find := func(values map[string]string, whose string) {
		for _, key := range sorted(values) {
			if family(key) == "hostpci" && (whose != "" || key < s.key) && samePCI(s.p, formatOf(guest.VM, key).parse(values[key])) {
				holders = append(holders, key+whose)
			}
		}
	}
	if find(s.After.Next, ""); s.get("hookscript") == "" {
		for id, other := range s.host.Running() {
			find(other.Current, fmt.Sprint(" of VM ", id))
		}
	}
	slices.Sort(holders)
	s.ofSetup = true
	return say(len(holders) >= max(s.host.Mapped(s.p["mapping"]), 1), "the device of %s is in use as %s", s.key, strings.Join(holders, ", "))
}

// samePCI reports whether two options claim the same device. An address without a function stands for all of its functions.
func samePCI(a, b properties) bool {
	short := func(address string) string { return strings.TrimPrefix(strings.ToLower(address), "0000:") + "." }
	overlaps := slices.ContainsFunc(split(a["host"]), func(x string) bool {
		return slices.ContainsFunc(split(b["host"]), func(y string) bool {
			return strings.HasPrefix(short(x), short(y)) || strings.HasPrefix(short(y), short(x))
		})
	})
	return b["mdev"] == "" && (overlaps || a["mapping"] != "" && a["mapping"] == b["mapping"])
}

var pinnedMachine = lazy.Compile(`^pc-(?:i440fx|q35)-\d+\.\d+`)

// telltales are, by the beginning of a CPU type's name, flags that a processor must have to provide it.
var telltales = map[string]string{
	"EPYC": "sse4a avx2", "EPYC-Genoa": "avx512f", "EPYC-Turin": "avx512f", "Opteron_G3": "sse4a", "Opteron_G4": "xop",
	"Opteron_G5": "xop", "SandyBridge": "avx", "IvyBridge": "f16c", "Haswell": "avx2", "Broadwell": "adx", "Skylake": "xsavec",
	"Skylake-Server": "avx512f", "Cascadelake": "avx512_vnni", "Cooperlake": "avx512_bf16", "Icelake": "avx512vbmi",
	"SapphireRapids": "amx_tile", "GraniteRapids": "amx_tile",
}

// cpuFlags are some of the flags in /proc/cpuinfo without which QEMU refuses the VM's processor.
func (s *subject) cpuFlags() []string {
	flags := guest.CPULevel(s.get("cpu"))
	for _, prefix := range sorted(telltales) {
		if strings.HasPrefix(s.get("cpu"), prefix) {
			flags = append(flags, strings.Fields(telltales[prefix])...)
		}
	}
	for _, flag := range split(s.p["flags"]) {
		if oneOf(flag, "+aes +pcid +pdpe1gb") { // KVM can provide the others under several names
			flags = append(flags, flag[1:])
		}
	}
	return flags
}

// unlisted says that a name is not in a list of the node.
func (s *subject) unlisted(list, what, name string) string {
	offered := s.host.Offers(list)
	s.ofSetup = list != "cpu" || strings.HasPrefix(name, "custom-")
	saw := say(offered != nil && !slices.Contains(offered, name), "the node has no %s %s.%s", what, name, diag.DidYouMean(name, offered))
	return strings.TrimSuffix(saw, ".")
}

func (s *subject) cores() int        { return s.number("cores") * s.number("sockets") }
func (s *subject) q35() bool         { return strings.Contains(s.get("machine"), "q35") }
func (s *subject) plugsMemory() bool { return strings.Contains(s.get("hotplug"), "memory") }

// bootMemory is the memory in MiB that is not in pluggable modules.
func (s *subject) bootMemory() int {
	switch {
	case !s.plugsMemory():
		return s.number("memory")
	case s.get("hugepages") == "1024":
		return 1024 * s.number("sockets")
	}
	return 1024
}

func (s *subject) numaNodes() int {
	if !s.on("numa") {
		return 1
	}
	return cmp.Or(len(s.all("numa")), s.number("sockets"), 1)
}

// highest is the last number of a list such as 0-3;8.
func highest(list string) (n int) {
	for _, word := range split(strings.ReplaceAll(list, "-", ",")) {
		n = max(n, number(word))
	}
	return n
}
