package interfaces

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Kind is what an interface is. The first four are the names of a task's blocks.
type Kind string

// The kinds. Other is any interface that software makes in another way, such as VXLAN or Open vSwitch.
const (
	Bridge Kind = "bridge"
	Bond   Kind = "bond"
	VLAN   Kind = "vlan"
	NIC    Kind = "interface"
	Other  Kind = "other"
)

const defaultMTU = 1500

// Interface is what the stanzas of one name say.
type Interface struct {
	Name string
	Kind Kind
	Auto bool
	// Dynamic4 and Dynamic6 say that it gets an address from DHCP or a router.
	Dynamic4, Dynamic6 bool
	Addresses          []netip.Prefix
	Gateways           []netip.Addr
	// Ports are those of a bridge, or the members of a bond.
	Ports []string
	// Parent and Tag are those of a VLAN.
	Parent string
	Tag    int
	MTU    int // 0 if not set
	// Options are the last value of each key, normalized.
	Options map[string]string
	// Hooks are all commands of each hook, in their order.
	Hooks    map[string][]string
	Comments []string
}

// Config is all interfaces of a node.
type Config []Interface

// Get finds an interface.
func (c Config) Get(name string) (Interface, bool) {
	return lists.Find(c, func(i Interface) bool { return i.Name == name })
}

// Addresses are those of the interfaces that are brought up.
func (c Config) Addresses() (all []netip.Addr) {
	for _, i := range c.up() {
		for _, p := range i.Addresses {
			all = append(all, p.Addr())
		}
	}
	return all
}

// up leaves the interfaces that a reload brings up: those marked auto, and what they stand on.
func (c Config) up() Config {
	wanted := map[string]bool{}
	var want func(name string)
	want = func(name string) {
		if wanted[name] {
			return
		}
		wanted[name] = true
		for _, lower := range c.describe(name).lower() {
			want(lower)
		}
	}
	for _, i := range c {
		if i.Auto {
			want(i.Name)
		}
	}
	return lists.Filter(c, func(i Interface) bool { return wanted[i.Name] })
}

// describe is Get, or else what the name alone says: a VLAN such as bond0.20 needs no stanza.
func (c Config) describe(name string) Interface {
	if i, ok := c.Get(name); ok {
		return i
	}
	return (&File{}).read(name)
}

// dynamic reports whether the interface is given addresses of the same family as a.
func (i Interface) dynamic(a netip.Addr) bool { return a.Is4() && i.Dynamic4 || a.Is6() && i.Dynamic6 }

func (i Interface) lower() []string {
	if i.Parent != "" {
		return []string{i.Parent}
	}
	return i.Ports
}

// Read gives the meaning of a file and of those that it sources.
func Read(files ...*File) Config {
	all := &File{}
	for _, f := range files {
		all.lines = append(append(all.lines, f.lines...), newLine("source\n")) // a stanza ends with its file
	}
	return lists.Map(all.Names(), all.read)
}

var (
	dottedName = lazy.Compile(`^(.+)\.(\d+)$`)
	vlanName   = lazy.Compile(`^vlan(\d+)$`)
	bondName   = lazy.Compile(`^bond\d+$`)
)

func (f *File) read(name string) Interface {
	i := Interface{Name: name, Auto: f.auto(name), Options: map[string]string{}, Hooks: map[string][]string{}}
	loopback := false
	for _, s := range f.stanzas(name) {
		i.Dynamic4 = i.Dynamic4 || s.family == "inet" && s.method == "dhcp"
		i.Dynamic6 = i.Dynamic6 || s.family == "inet6" && (s.method == "dhcp" || s.method == "auto")
		loopback = loopback || s.method == "loopback"
		for at := s.head + 1; at < s.end; at++ {
			if l := f.lines[at]; l.key() != "" {
				i.take(l, f.prefixAt(at))
			}
		}
	}
	for _, at := range f.comments(name) {
		i.Comments = append(i.Comments, f.lines[at].remark())
	}
	i.MTU, _ = strconv.Atoi(cmp.Or(i.Options["mtu"], i.Options["ovs-mtu"])) // what is no number is not set
	if i.Kind = i.kind(); loopback {
		i.Kind = Other
	}
	if i.Kind == VLAN {
		i.Parent, i.Tag = vlanOf(name, i.Options["vlan-raw-device"], i.Options["vlan-id"])
	}
	return i
}

func (i *Interface) take(l line, address netip.Prefix) {
	switch key := l.key(); key {
	case "address":
		if address.IsValid() && !address.Addr().IsUnspecified() {
			i.Addresses = append(i.Addresses, address)
		}
	case "gateway":
		if a, err := netip.ParseAddr(l.value()); err == nil {
			i.Gateways = append(i.Gateways, a)
		}
	case "bridge-ports", "bond-slaves":
		i.Ports = append(i.Ports, portsOf(l.value())...)
		fallthrough
	default:
		if i.Options[key] = normal(key, l.value()); slices.Contains(hooks, key) {
			i.Hooks[key] = append(i.Hooks[key], l.value())
		}
	}
}

func (i Interface) has(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { _, ok := i.Options[key]; return ok })
}

func (i Interface) kind() Kind {
	switch {
	case i.has("ovs-type", "vxlan-id", "link-type", "vrf-table", "tunnel-mode") || strings.Contains(i.Name, ":"):
		return Other
	case i.has("bridge-ports"):
		return Bridge
	case i.has("bond-slaves") || bondName.MatchString(i.Name):
		return Bond
	case i.has("vlan-raw-device") || dottedName.MatchString(i.Name):
		return VLAN
	}
	return NIC
}

// vlanOf gives the parent and the tag of a VLAN. Its name counts first, as it does for Proxmox VE.
func vlanOf(name, parent, id string) (string, int) {
	if m := dottedName.FindStringSubmatch(name); m != nil {
		parent, id = m[1], m[2]
	} else if m := vlanName.FindStringSubmatch(name); m != nil {
		id = m[1]
	}
	tag, _ := strconv.Atoi(id) // 0 is no valid tag
	return parent, tag
}

// prefixAt reads a line "address", with the netmask of its stanza if it has no length.
func (f *File) prefixAt(at int) netip.Prefix {
	if f.lines[at].key() != "address" {
		return netip.Prefix{}
	}
	text := f.lines[at].value()
	a, err := netip.ParseAddr(text)
	if err != nil {
		p, _ := netip.ParsePrefix(text) // invalid if it is neither
		return p
	}
	for at > 0 && !endsStanza(f.lines[at-1].key()) {
		at--
	}
	for ; at < len(f.lines) && !endsStanza(f.lines[at].key()); at++ {
		if l := f.lines[at]; l.key() == "netmask" {
			return netip.PrefixFrom(a, bitsOf(l.value()))
		}
	}
	return netip.PrefixFrom(a, a.BitLen())
}

func bitsOf(netmask string) int {
	if bits, err := strconv.Atoi(netmask); err == nil {
		return bits
	}
	mask, _ := netip.ParseAddr(netmask) // a mask that is none has no size
	if ones, size := net.IPMask(mask.AsSlice()).Size(); size > 0 {
		return ones
	}
	return -1
}

func portsOf(value string) []string {
	return slices.DeleteFunc(strings.Fields(value), func(port string) bool { return port == "none" })
}

// BondModes are the kernel's modes, in the order of their numbers.
var BondModes = []string{"balance-rr", "active-backup", "balance-xor", "broadcast", "802.3ad", "balance-tlb", "balance-alb"}

// hashPolicies are the kernel's, in the order of their numbers.
var hashPolicies = []string{"layer2", "layer3+4", "layer2+3", "encap2+3", "encap3+4", "vlan+srcmac"}

// normal is the same for all spellings of an option's value.
func normal(key, value string) string {
	value = strings.Join(strings.Fields(value), " ")
	switch key {
	case "bridge-ports", "bond-slaves":
		return strings.Join(lists.SortedSet(portsOf(value)), " ")
	case "bridge-vids":
		var tags []int
		for _, r := range parseVLANs(strings.ReplaceAll(value, ",", " ")) {
			for tag := r.First; tag <= min(max(r.First, r.Last), 4095); tag++ {
				tags = append(tags, tag)
			}
		}
		return strings.ReplaceAll(ranges(lists.SortedSet(tags)), ",", "")
	case "bridge-stp", "bridge-vlan-aware":
		if slices.Contains([]string{"on", "yes", "1"}, strings.ToLower(value)) {
			return "yes"
		}
		return "no"
	case "bond-mode":
		if n, err := strconv.Atoi(value); err == nil && n >= 0 && n < len(BondModes) {
			return BondModes[n]
		}
	case "bond-xmit-hash-policy":
		if n, err := strconv.Atoi(value); err == nil && n >= 0 && n < len(hashPolicies) {
			return hashPolicies[n]
		}
		return strings.ToLower(value)
	}
	return value
}

// Same reports whether two values of an option mean the same.
func Same(key, a, b string) bool { return normal(key, a) == normal(key, b) }
