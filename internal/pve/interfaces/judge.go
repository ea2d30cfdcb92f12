package interfaces

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// judge checks a configuration for the NICs of a node.
type judge struct {
	config   Config
	nics     Links
	problems []module.Diagnosis
}

func (j *judge) add(want, fix, saw string, args ...any) {
	j.problems = append(j.problems, module.Diagnosis{Saw: fmt.Sprintf(saw, args...), Want: want, Fix: fix})
}

// Problems finds what is wrong with a configuration. nics are the links that exist without it.
func (c Config) Problems(nics Links) []module.Diagnosis {
	j := &judge{config: c, nics: nics}
	users, gateways, owners := map[string]string{}, map[bool]string{}, map[netip.Addr][]Interface{}
	for _, i := range c.up() {
		j.exists(i)
		j.mtu(i)
		for _, port := range i.Ports {
			j.port(i, c.describe(port), users)
		}
		for _, p := range i.Addresses {
			j.address(i, p, owners)
		}
		for _, g := range i.Gateways {
			j.gateway(i, g, gateways)
		}
	}
	return j.problems
}

func (j *judge) exists(i Interface) {
	if _, taken := j.nics.Get(i.Name); taken && i.Kind == Bridge && j.isCard(i.Name) {
		j.add("an unused name", "call the bridge vmbr0, vmbr1 and so on", "%s is the name of a NIC", i.Name)
	}
	if j.standsOn(i, i.Name, len(j.config)) {
		j.add("no loop", "correct the interface's ports or parent", "%s would depend on itself", i.Name)
	}
	for _, name := range append([]string{i.Name}, i.lower()...) {
		lower := j.config.describe(name)
		if _, stanza := j.config.Get(name); !stanza && lower.Kind == VLAN {
			lower = j.config.describe(lower.Parent)
		}
		_, running := j.nics.Get(lower.Name)
		_, stanza := j.config.Get(lower.Name)
		if running || stanza && (lower.Kind != NIC || lower.has("pre-up")) { // such a command may make it
			continue
		}
		p := module.Diagnosis{
			Saw: "there is no interface " + lower.Name, Want: "interfaces that the node has or the task declares",
			Missing: lower.Name,
			Fix:     "correct the name; the node has " + strings.Join(j.cards(), ", "),
		}
		j.problems = lists.AppendNew(j.problems, p)
	}
}

func (j *judge) isCard(name string) bool {
	l, _ := j.nics.Get(name)
	return l.Name != "lo" && !isGuestPort(l.Name) && (l.Info.Kind == "" || l.Info.Kind == "veth")
}

func (j *judge) cards() (names []string) {
	for _, l := range j.nics {
		if j.isCard(l.Name) {
			names = append(names, l.Name)
		}
	}
	return names
}

func (j *judge) standsOn(i Interface, name string, depth int) bool {
	return depth >= 0 && slices.ContainsFunc(i.lower(), func(lower string) bool {
		return lower == name || j.standsOn(j.config.describe(lower), name, min(depth, 6)-1)
	})
}

func (j *judge) port(i, port Interface, users map[string]string) {
	if other, used := users[j.nics.own(port.Name)]; used {
		j.add("each port in one bridge or bond", "declare both interfaces, and list the port in only one of them",
			"%s would be a port of both %s and %s", port.Name, other, i.Name)
	}
	users[j.nics.own(port.Name)] = i.Name
	if len(port.Addresses) > 0 || port.Dynamic4 || port.Dynamic6 {
		j.add("the address on "+i.Name+" instead",
			fmt.Sprintf(`set address = "" and address6 = "" in the block %s %q`, port.Kind, port.Name),
			"%s would have an address and also be a port of %s", port.Name, i.Name)
	}
	if port.Kind == Bridge || i.Kind == Bond && port.Kind == VLAN {
		j.add("a bond that contains only NICs, or a bridge that contains only NICs, bonds and VLANs", "choose another port",
			"the %s %s cannot be a port of %s", port.Kind, port.Name, i.Name)
	}
}

// mtu applies the rules of Proxmox VE, whose web interface cannot save a file that breaks them.
func (j *judge) mtu(i Interface) {
	for _, name := range i.lower() {
		upper, lower := i, j.config.describe(name)
		if _, stanza := j.config.Get(name); !stanza && lower.Kind == VLAN {
			lower = j.config.describe(lower.Parent)
		}
		if i.Kind == Bond { // it passes its MTU on to its members
			upper, lower = lower, upper
		}
		if limit := cmp.Or(lower.MTU, defaultMTU); upper.MTU > limit && (i.Kind != Bond || i.MTU != 0) {
			j.add("an MTU no larger than the parent's MTU", fmt.Sprintf("set mtu = %d in the block %s %q", upper.MTU, lower.Kind, lower.Name),
				"%s would have MTU %d, but the MTU of %s is only %d", upper.Name, upper.MTU, lower.Name, limit)
		}
	}
}

// routes reports whether the interface reaches its peers through routes of their own, not through the network of an
// address. Another interface may then have that address too.
func (i Interface) routes(a netip.Addr) bool {
	direct := func(command string) bool {
		words := strings.Fields(command)
		has := func(names ...string) bool {
			return slices.ContainsFunc(words, func(w string) bool { return slices.Contains(names, path.Base(w)) })
		}
		return has("route", "ro", "r") && has("add", "replace", "a") && !has("via", "gw")
	}
	return a.IsLinkLocalUnicast() || slices.Contains(i.Addresses, netip.PrefixFrom(a, a.BitLen())) || i.has("pointopoint") ||
		slices.ContainsFunc(slices.Concat(i.Hooks["up"], i.Hooks["post-up"]), direct)
}

func (j *judge) address(i Interface, p netip.Prefix, owners map[netip.Addr][]Interface) {
	a := p.Addr()
	for _, other := range owners[a] {
		if !i.routes(a) && !other.routes(a) {
			j.problems = append(j.problems, module.Diagnosis{
				Saw:  fmt.Sprintf("both %s and %s would have the address %s", other.Name, i.Name, a),
				Want: "each address on only one interface (exceptions: an interface with a /32 or /128 prefix, or with hooks that add routes to its peers)",
				Fix:  fmt.Sprintf(`correct the address, or set address = "" on %s or %s`, other.Name, i.Name), Allow: "shared:" + a.String(),
			})
		}
	}
	owners[a] = append(owners[a], i)
	if p.Bits() < a.BitLen()-1 && (a == p.Masked().Addr() || a.Is4() && !p.Contains(a.Next())) {
		j.add("a host address", "correct the address or its prefix length",
			"%s of %s is the network address or the broadcast address", p, i.Name)
	}
}

func (j *judge) gateway(i Interface, g netip.Addr, gateways map[bool]string) {
	if other, taken := gateways[g.Is4()]; taken && !i.has("vrf") {
		j.add("one default gateway for each IP version", fmt.Sprintf(`set %s = "" on one of the two interfaces`, gatewayWord(g)),
			"both %s and %s would have a gateway", other, i.Name)
	}
	if !i.has("vrf") {
		gateways[g.Is4()] = i.Name
	}
	inside := slices.ContainsFunc(i.Addresses, func(p netip.Prefix) bool {
		onLink := p.IsSingleIP() && p.Addr().Is4() == g.Is4() // it has no subnet, and ifupdown2 adds the route with onlink
		return (p.Contains(g) || onLink) && p.Addr() != g
	})
	if !inside && !g.IsLinkLocalUnicast() && !i.has("pointopoint") && !i.dynamic(g) {
		j.problems = append(j.problems, module.Diagnosis{
			Saw: fmt.Sprintf("the gateway %s is not the address of another host in a network of %s", g, i.Name), Want: "a gateway in the subnet",
			Fix: "correct " + gatewayWord(g) + " or the address", Allow: "gateway:" + g.String(),
		})
	}
}

func gatewayWord(g netip.Addr) string {
	if g.Is4() {
		return "gateway"
	}
	return "gateway6"
}
