package guest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
)

// standardFiles are on every node. A name that ends in a slash is a folder.
var standardFiles = map[string]string{
	"/dev/net/tun": "", "/dev/fuse": "", "/etc/subuid": "root:100000:65536\n", "/etc/subgid": "root:100000:65536\n",
	"/sys/devices/system/node/node0/": "", "/sys/kernel/mm/hugepages/hugepages-2048kB/": "",
}

// Provide gives the node files and devices that guests need.
func (h *Host) Provide(files map[string]string) error {
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(files))) { // the content of a folder comes first
		if err := h.m.FS.MkdirAll(path.Dir(name), 0o755); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if h.has(name) && files[name] == "" {
			continue
		}
		if err := h.m.FS.WriteFile(name, []byte(files[name]), 0o755); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (h *Host) has(name string) bool {
	_, err := h.m.FS.Stat(name)
	return err == nil
}

// provides checks, as a start does, that the node has what a guest's options need.
func (a *actor) provides(k *kind, id int, c *Config, incoming bool) error {
	if k == vm && k.cpusOf(c) > a.m.CPUs() {
		return fmt.Errorf("MAX %d vcpus allowed per VM on this node", a.m.CPUs())
	}
	if strings.Contains(c.Values["hotplug"], "memory") && !c.is("numa") {
		return errors.New("NUMA needs to be enabled for memory hotplug")
	}
	if k == vm && c.Values["amd-sev"] != "" {
		return errors.New("Your CPU does not support AMD SEV.") // Proxmox's words
	}
	for _, key := range slices.Sorted(maps.Keys(c.Values)) {
		for value := range strings.SplitSeq(c.Values[key], "\n") {
			if key == "cicustom" && incoming { // the image comes along
				continue
			}
			if why := a.lacks(k, key, value); why != "" && strings.HasPrefix(key, "lxc.") {
				return fmt.Errorf("%s\nstartup for container '%d' failed", why, id)
			} else if why != "" {
				return errors.New(why)
			}
		}
	}
	return nil
}

// iommuIsOff reports whether a boot argument has turned off all IOMMUs, or those of the processor's vendor.
func (h *Host) iommuIsOff() bool {
	cpus, _ := h.m.FS.ReadFile("/proc/cpuinfo")
	own := "intel_iommu=off"
	if strings.Contains(string(cpus), "AuthenticAMD") {
		own = "amd_iommu=off"
	}
	line, _ := h.m.FS.ReadFile("/proc/cmdline")
	arguments := strings.Fields(string(line))
	return slices.Contains(arguments, "iommu=off") || slices.Contains(arguments, own)
}

// lacks is the message with which one option fails on the node; "" if it does not.
func (a *actor) lacks(k *kind, key, value string) string {
	opts, words := pvecfg.Properties(value), append(strings.Fields(value), "", "", "", "")
	unless := func(ok bool, format string, args ...any) string {
		if ok {
			return ""
		}
		return fmt.Sprintf(format, args...)
	}
	switch strings.TrimRight(key, "0123456789") {
	case "dev":
		device := cmp.Or(opts["path"], opts[""])
		return unless(a.has(device), "Device %s does not exist", device)
	case "vga":
		return unless(cmp.Or(opts["type"], opts[""]) != "virtio-gl" || a.has("/dev/dri"), "no DRM render node detected (/dev/dri/renderD*)")
	case "rng":
		source, _ := a.m.FS.ReadFile("/sys/devices/virtual/misc/hw_random/rng_current")
		ok := cmp.Or(opts["source"], opts[""]) != "/dev/hwrng" || len(source) > 0 && strings.TrimSpace(string(source)) != "none"
		return unless(ok, "Cannot start VM with passed-through RNG device")
	case "hostpci":
		return unless(!a.iommuIsOff(), "cannot prepare PCI pass-through, IOMMU not present")
	case "hugepages":
		mib, _ := strconv.Atoi(value)
		return unless(mib == 0 || a.has(fmt.Sprintf("/sys/kernel/mm/hugepages/hugepages-%dkB", mib<<10)), "your system doesn't support hugepages of %d MB", mib)
	case "numa":
		for _, n := range listed(opts["hostnodes"]) {
			if !a.has(fmt.Sprintf("/sys/devices/system/node/node%d", n)) {
				return fmt.Sprintf("host NUMA node%d doesn't exist", n)
			}
		}
	case "affinity":
		return unless(slices.ContainsFunc(listed(value), a.hasCPU), "taskset: failed to set the affinity: Invalid argument")
	case "lxc.cgroup2.cpuset.cpus":
		return unless(!slices.ContainsFunc(listed(value), func(n int) bool { return !a.hasCPU(n) }), "Failed to set cpuset.cpus to %s", value)
	case "net":
		if opts["tag"]+opts["trunks"] != "" && a.isPlainVNet(opts["bridge"]) {
			return "vm vlans are not allowed on vnet " + opts["bridge"]
		}
		mtu, _ := strconv.Atoi(opts["mtu"])
		for _, i := range a.m.Interfaces() {
			if i.Name == opts["bridge"] && mtu > cmp.Or(i.MTU, 1500) && (k == ct || strings.HasPrefix(value, "virtio")) {
				return fmt.Sprintf("%s: MTU '%d' is bigger than the bridge MTU '%d'", key, mtu, cmp.Or(i.MTU, 1500))
			}
		}
	case "hookscript", "cicustom":
		for _, volume := range slices.Sorted(maps.Values(opts)) {
			name, file, _ := strings.Cut(volume, ":")
			if s := a.storages()[name]; s == nil || !s.on(a.name) || !s.shared && !a.has(path.Join(s.path, file)) {
				return fmt.Sprintf("%s: '%s' does not exist", key, volume)
			}
		}
	case "lxc.mount.entry":
		return unless(!path.IsAbs(words[0]) || a.has(words[0]) || strings.Contains(words[3], "optional"), "Failed to mount %q", words[0])
	case "lxc.idmap":
		return unless(value == "" || a.grants("/etc/sub"+words[0]+"id", words[2], words[3]), "new%sidmap: range not allowed", words[0])
	}
	return ""
}

// isPlainVNet reports whether a bridge is a VNet that is not VLAN-aware (pve-network, Zones/Plugin.pm, tap_plug).
func (a *actor) isPlainVNet(bridge string) bool {
	vnets, _ := a.view.ReadFile("/etc/pve/sdn/vnets.cfg") // without the file there is no VNet
	filtering, _ := a.m.FS.ReadFile("/sys/class/net/" + bridge + "/bridge/vlan_filtering")
	return strings.Contains(string(vnets), "vnet: "+bridge+"\n") && strings.HasPrefix(string(filtering), "0")
}

func (h *Host) hasCPU(n int) bool { return n < h.m.CPUs() }

// listed are the ends of the ranges in a list such as 0-3,8.
func listed(text string) (numbers []int) {
	for _, word := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",;-", r) }) {
		n, _ := strconv.Atoi(word)
		numbers = append(numbers, n)
	}
	return numbers
}

// grants reports whether a file of subordinate IDs gives root the first and the last ID of a range.
func (h *Host) grants(file, first, count string) bool {
	text, _ := h.m.FS.ReadFile(file)
	wanted := append(listed(first+","+count), 0, 0)
	ends := []int{wanted[0], wanted[0] + wanted[1] - 1}
	for line := range strings.FieldsSeq(string(text)) {
		if rest, ok := strings.CutPrefix(line, "root:"); ok {
			given := append(listed(strings.Replace(rest, ":", ",", 1)), 0, 0)
			ends = slices.DeleteFunc(ends, func(id int) bool { return given[0] <= id && id < given[0]+given[1] })
		}
	}
	return len(ends) == 0
}

func virGL(c *Config) bool {
	opts := pvecfg.Properties(c.Values["vga"])
	return cmp.Or(opts["type"], opts[""]) == "virtio-gl"
}
