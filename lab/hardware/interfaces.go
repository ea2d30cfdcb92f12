package hardware

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// interfacesFile says what networking brings up at the start of a machine.
const interfacesFile = "/etc/network/interfaces"

const defaultMTU = 1500

// InstallInterfaces writes down the interfaces that a node has, as the installer does. What is done to them later, a new name of a
// card for one, is not written there.
func InstallInterfaces(m *machine.Machine) error {
	var b strings.Builder
	b.WriteString("auto lo\niface lo inet loopback\n")
	for i, one := range m.Interfaces() {
		fmt.Fprintf(&b, "\niface nic%d inet manual\n\nauto %s\niface %s inet ", i, one.Name, one.Name)
		if len(one.Addrs) == 0 {
			b.WriteString("manual\n")
		} else {
			b.WriteString("static\n")
		}
		for _, a := range one.Addrs {
			fmt.Fprintf(&b, "\taddress %s\n", a)
		}
		if at := slices.IndexFunc(one.Addrs, func(a netip.Prefix) bool { return a.Addr().Is4() }); i == 0 && at >= 0 {
			fmt.Fprintf(&b, "\tgateway %s\n", one.Addrs[at].Masked().Addr().Next())
		}
		fmt.Fprintf(&b, "\tbridge-ports nic%d\n\tbridge-stp off\n\tbridge-fd 0\n", i)
		if one.MTU != 0 && one.MTU != defaultMTU {
			fmt.Fprintf(&b, "\tmtu %d\n", one.MTU)
		}
	}
	b.WriteString("\nsource /etc/network/interfaces.d/*\n")
	if err := m.FS.MkdirAll("/etc/network/interfaces.d", 0o755); err != nil {
		return err
	}
	err := m.FS.WriteFile(interfacesFile, []byte(b.String()), 0o644)
	return errors.Join(err, backdate(m, interfacesFile, interfacesFile+".d"))
}

// backdate makes files older than the machine's boot, as those of the installer are.
func backdate(m *machine.Machine, names ...string) (err error) {
	installed := m.Now().Add(-m.Uptime() - time.Hour)
	for _, name := range names {
		err = errors.Join(err, m.FS.Chtimes(name, installed, installed))
	}
	return err
}

// The kinds of devices, in the kernel's words. A NIC has none.
const (
	kindBridge = "bridge"
	kindBond   = "bond"
	kindVLAN   = "vlan"
)

// stanza is what the configuration says of one interface, as far as it decides who is reached.
type stanza struct {
	name, kind string
	auto       bool
	// lower are a bridge's ports, a bond's members, or the device below a VLAN.
	lower         []string
	addrs         []netip.Prefix
	gateways      []netip.Addr
	mtu, tag      int
	aware         bool
	vids          []string
	mode, primary string
	hashPolicy    string
	origin        origin
	// mac and routes are only in what runs. An empty mac follows from the devices below.
	mac    string
	routes []machine.Route
}

// origin is what has made a device.
type origin int

const (
	byStanza origin = iota
	byName          // another stanza names it
	byHand
	byGuest // Proxmox VE made it for a guest's tag
)

// config is the interfaces that are brought up, each after those below it.
type config []stanza

// of is an interface's stanza; an empty one if it has none.
func (c config) of(name string) stanza {
	if at := slices.IndexFunc(c, func(s stanza) bool { return s.name == name }); at >= 0 {
		return c[at]
	}
	return stanza{}
}

// master is the bridge or bond that an interface belongs to.
func (c config) master(name string) stanza {
	if at := slices.IndexFunc(c, func(s stanza) bool { return s.kind != kindVLAN && slices.Contains(s.lower, name) }); at >= 0 {
		return c[at]
	}
	return stanza{}
}

// lines are the words of a file's lines, with those of the files that it sources.
func (s *Startup) lines(file string, depth int) (all [][]string) {
	const deepest = 4
	for line := range strings.Lines(strings.ReplaceAll(s.read(file), "\\\n", " ")) {
		switch f := strings.Fields(line); {
		case len(f) < 2 || strings.HasPrefix(f[0], "#"):
		case f[0] != "source":
			all = append(all, f)
		case depth < deepest:
			dir, pattern := path.Split(f[1])
			if !path.IsAbs(dir) {
				dir = path.Join(path.Dir(file), dir)
			}
			list, _ := s.m.FS.ReadDir(dir) // it need not exist
			for _, entry := range list {
				if ok, _ := path.Match(pattern, entry.Name); ok {
					all = append(all, s.lines(path.Join(dir, entry.Name), depth+1)...)
				}
			}
		}
	}
	return all
}

// configured reads the configuration as ifupdown2 does: it brings up the automatic interfaces and all that they need.
func (s *Startup) configured() (c config) {
	options, current := map[string]map[string][]string{}, map[string][]string{}
	var auto []string
	for _, f := range s.lines(interfacesFile, 0) {
		switch key := strings.ReplaceAll(f[0], "_", "-"); key {
		case "auto", "allow-auto":
			auto = append(auto, f[1:]...)
		case "iface":
			if options[f[1]] == nil {
				options[f[1]] = map[string][]string{}
			}
			current = options[f[1]]
		default:
			current[key] = append(current[key], f[1:]...)
		}
	}
	seen := map[string]bool{"lo": true}
	var visit func(names []string)
	visit = func(names []string) {
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				one := stanzaOf(name, options[name])
				one.auto = slices.Contains(auto, name)
				visit(one.lower)
				c = append(c, one)
			}
		}
	}
	visit(auto)
	return c
}

func stanzaOf(name string, options map[string][]string) stanza {
	first := func(key string) string { return cmp.Or(options[key]...) }
	s := stanza{name: name, primary: first("bond-primary")}
	if options == nil {
		s.origin = byName
	}
	s.vids = strings.Fields(strings.ReplaceAll(strings.Join(options["bridge-vids"], " "), ",", " "))
	s.hashPolicy = cmp.Or(first("bond-xmit-hash-policy"), "layer2")
	s.mtu, _ = strconv.Atoi(first("mtu"))
	s.aware = slices.Contains([]string{"yes", "on", "1"}, first("bridge-vlan-aware"))
	parent, tag, dotted := strings.Cut(name, ".")
	switch {
	case options["bridge-ports"] != nil:
		s.kind, s.lower = kindBridge, options["bridge-ports"]
	case options["bond-slaves"] != nil:
		s.kind, s.lower, s.mode = kindBond, options["bond-slaves"], cmp.Or(first("bond-mode"), bondModes[0])
		if n, err := strconv.Atoi(s.mode); err == nil && n >= 0 && n < len(bondModes) {
			s.mode = bondModes[n]
		}
	case dotted || first("vlan-raw-device") != "":
		s.kind, s.lower = kindVLAN, []string{cmp.Or(first("vlan-raw-device"), parent)}
		s.tag, _ = strconv.Atoi(cmp.Or(first("vlan-id"), tag, strings.TrimPrefix(name, "vlan")))
	}
	s.lower = slices.DeleteFunc(s.lower, func(port string) bool { return port == "none" })
	for _, text := range options["address"] {
		if a, err := netip.ParseAddr(text); err == nil {
			text += "/" + maskLength(first("netmask"), a)
		}
		if p, err := netip.ParsePrefix(text); err == nil {
			s.addrs = append(s.addrs, p)
		}
	}
	for _, text := range options["gateway"] {
		if a, err := netip.ParseAddr(text); err == nil {
			s.gateways = append(s.gateways, a)
		}
	}
	return s
}

// maskLength is the prefix length that a netmask, which may be missing or a length already, gives an address.
func maskLength(netmask string, a netip.Addr) string {
	if mask, err := netip.ParseAddr(netmask); err == nil {
		return strconv.Itoa(strings.Count(fmt.Sprintf("%b", mask.AsSlice()), "1"))
	}
	return cmp.Or(netmask, strconv.Itoa(a.BitLen()))
}

// passes reports whether a bridge lets frames with a tag through its ports.
func (s stanza) passes(tag int) bool {
	return !s.aware || tag == 0 || slices.ContainsFunc(s.vids, func(vids string) bool {
		from, to, _ := strings.Cut(vids, "-")
		low, _ := strconv.Atoi(from)
		high, _ := strconv.Atoi(cmp.Or(to, from))
		return low <= tag && tag <= high
	})
}
