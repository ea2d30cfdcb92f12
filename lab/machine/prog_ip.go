package machine

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// link is an interface as ip shows it.
type link struct {
	index int
	Link
}

func (m *Machine) links(ports bool) []link {
	list := []link{{1, Link{Interface: Interface{Name: "lo", MTU: 65536, Addrs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/8"), netip.MustParsePrefix("::1/128")}}}}}
	for n, i := range m.described(ports) {
		i.MTU = cmp.Or(i.MTU, 1500)
		list = append(list, link{n + 2, i})
	}
	return list
}

func (l link) state() string {
	switch {
	case l.Name == "lo":
		return "UNKNOWN"
	case l.Down || l.NoCarrier:
		return "DOWN"
	}
	return "UP"
}

func (l link) flags() []string {
	switch {
	case l.Name == "lo":
		return []string{"LOOPBACK", "UP", "LOWER_UP"}
	case l.Down:
		return []string{"BROADCAST", "MULTICAST"}
	case l.NoCarrier:
		return []string{"NO-CARRIER", "BROADCAST", "MULTICAST", "UP"}
	}
	return []string{"BROADCAST", "MULTICAST", "UP", "LOWER_UP"}
}

func (m *Machine) mac(l link) string {
	if l.Name == "lo" {
		return "00:00:00:00:00:00"
	}
	if l.MAC != "" {
		return l.MAC
	}
	h := fnv.New32a()
	h.Write([]byte(m.opt.Name + l.Name))
	n := h.Sum32()
	return fmt.Sprintf("52:54:00:%02x:%02x:%02x", byte(n>>16), byte(n>>8), byte(n))
}

// ipAddress is one of addr_info.
type ipAddress struct {
	Family    string `json:"family"`
	Local     string `json:"local"`
	Prefixlen int    `json:"prefixlen"`
	Broadcast string `json:"broadcast,omitempty"`
	Scope     string `json:"scope"`
	Label     string `json:"label,omitempty"`
	Valid     uint32 `json:"valid_life_time"`
	Preferred uint32 `json:"preferred_life_time"`
}

// ipLink is an element of `ip -j addr`.
type ipLink struct {
	Index     int         `json:"ifindex"`
	Parent    string      `json:"link,omitempty"`
	Name      string      `json:"ifname"`
	Flags     []string    `json:"flags"`
	MTU       int         `json:"mtu"`
	Qdisc     string      `json:"qdisc"`
	Master    string      `json:"master,omitempty"`
	State     string      `json:"operstate"`
	Group     string      `json:"group"`
	TxQLen    int         `json:"txqlen"`
	Type      string      `json:"link_type"`
	Address   string      `json:"address"`
	Broadcast string      `json:"broadcast"`
	Info      *linkInfo   `json:"linkinfo,omitempty"`
	Addrs     []ipAddress `json:"addr_info,omitempty"`
}

func (m *Machine) ipLink(l link, four, six bool) ipLink {
	out := ipLink{Index: l.index, Name: l.Name, Flags: l.flags(), MTU: l.MTU, Qdisc: "fq_codel", State: l.state(), Group: "default", TxQLen: 1000, Type: "ether", Address: m.mac(l), Broadcast: "ff:ff:ff:ff:ff:ff"}
	out.Master, out.Parent = l.Master, l.Parent
	if l.Kind != "" || l.MasterKind != "" {
		out.Info = &linkInfo{l.Kind, l.Data, l.MasterKind}
	}
	if l.Name == "lo" {
		out.Qdisc, out.Type, out.Broadcast = "noqueue", "loopback", "00:00:00:00:00:00"
	}
	for _, prefix := range l.Addrs {
		a := prefix.Addr()
		if a.Is4() && six && !four || !a.Is4() && four && !six {
			continue
		}
		info := ipAddress{Family: "inet", Local: a.String(), Prefixlen: prefix.Bits(), Scope: "global", Label: l.Name, Valid: math.MaxUint32, Preferred: math.MaxUint32}
		if !a.Is4() {
			info.Family, info.Label = "inet6", ""
		} else if !a.IsLoopback() {
			info.Broadcast = broadcast(prefix).String()
		}
		if a.IsLoopback() {
			info.Scope = "host"
		}
		out.Addrs = append(out.Addrs, info)
	}
	return out
}

func broadcast(p netip.Prefix) netip.Addr {
	b := p.Addr().As4()
	for i := p.Bits(); i < 32; i++ {
		b[i/8] |= 1 << (7 - i%8)
	}
	return netip.AddrFrom4(b)
}

func runIP(_ context.Context, p *Proc) int {
	args := p.Args()
	var asJSON, brief, one, four, six, details bool
	for len(args) > 0 && strings.HasPrefix(args[0], "-") {
		switch args[0] {
		case "-j", "-json":
			asJSON = true
		case "-br", "-brief":
			brief = true
		case "-o", "-oneline":
			one = true
		case "-4":
			four = true
		case "-6":
			six = true
		case "-d", "-details":
			details = true
		case "-p", "-pretty", "-s", "-c", "-color", "-c=never":
		default:
			return p.quit(255, "Option \"%s\" is unknown, try \"ip -help\".", args[0])
		}
		args = args[1:]
	}
	if len(args) == 0 {
		return p.quit(255, "Usage: ip [ OPTIONS ] OBJECT { COMMAND | help }")
	}
	object := args[0]
	args = args[1:]
	if object == "" {
		return p.Fail(1, "an empty object is not simulated")
	}
	if strings.HasPrefix("route", object) {
		return p.ipRoute(args, asJSON, six)
	}
	if !(strings.HasPrefix("address", object) || strings.HasPrefix("link", object)) {
		if strings.HasPrefix("neighbour", object) {
			return p.ipNeighbour(args)
		}
		if strings.HasPrefix("rule", object) {
			if len(args) > 0 && !isListVerb(args[0]) {
				return p.Fail(1, "%s %s is not simulated", object, args[0])
			}
			return 0
		}
		return p.quit(1, "Object \"%s\" is unknown, try \"ip help\".", object)
	}
	device, up, to, only := "", false, "", map[string]string{}
	for i := 0; i < len(args); i++ {
		switch args[i] {
		case "show", "list", "ls", "s", "l", "scope", "global":
		case "up":
			up = true
		case "to":
			if i+1 < len(args) {
				i++
				to = args[i]
			}
		case "master", "type":
			if i+1 < len(args) {
				only[args[i]] = args[i+1]
				i++
			}
		case "flush", "replace":
			return p.Fail(1, "%s %s is not simulated", object, args[i])
		case "set", "add", "del":
			return p.ipChange(object, args[i], args[i+1:])
		case "dev":
			if i+1 < len(args) {
				i++
				device = args[i]
			}
		default:
			device = args[i]
		}
	}
	var list []link
	addresses := strings.HasPrefix("address", object)
	for _, l := range p.Machine.links(!addresses || details || device != "") {
		if cmp.Or(only["master"], l.Master) != l.Master || cmp.Or(only["type"], l.Kind) != l.Kind {
			continue
		}
		if !details {
			l.Kind, l.MasterKind = "", ""
		}
		if (device == "" || l.Name == device) && !(up && l.Down) && (to == "" || slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return a.Addr().String() == strings.Split(to, "/")[0] })) {
			list = append(list, l)
		}
	}
	if device != "" && len(list) == 0 {
		return p.quit(1, "Device \"%s\" does not exist.", device)
	}
	return p.showLinks(list, addresses, asJSON, brief, one, four, six, details)
}

func (p *Proc) showLinks(list []link, addresses, asJSON, brief, one, four, six, details bool) int {
	out := make([]ipLink, len(list))
	for i, l := range list {
		out[i] = p.Machine.ipLink(l, four, six)
		if !addresses {
			out[i].Addrs = nil
		}
	}
	if asJSON {
		return p.printJSON(out)
	}
	for _, l := range out {
		switch {
		case brief:
			words := []string{}
			for _, a := range l.Addrs {
				words = append(words, fmt.Sprintf("%s/%d", a.Local, a.Prefixlen))
			}
			if !addresses {
				words = []string{l.Address, "<" + strings.Join(l.Flags, ",") + ">"}
			}
			p.Printf("%-16s %-14s %s \n", l.title(), l.State, strings.Join(words, " "))
		case one && !addresses && details:
			p.Printf("%s\\    link/%s %s brd %s%s\n", l.head(), l.Type, l.Address, l.Broadcast, l.details())
		case one && !addresses:
			p.Printf("%s\\    link/%s %s brd %s\n", l.head(), l.Type, l.Address, l.Broadcast)
		case one:
			for _, a := range l.Addrs {
				p.Printf("%d: %s    %s %s/%d scope %s %s\\       valid_lft forever preferred_lft forever\n", l.Index, l.Name, a.Family, a.Local, a.Prefixlen, a.Scope, a.Label)
			}
		default:
			p.Printf("%s\n    link/%s %s brd %s\n", l.head(), l.Type, l.Address, l.Broadcast)
			for _, a := range l.Addrs {
				brd := ""
				if a.Broadcast != "" {
					brd = " brd " + a.Broadcast
				}
				p.Printf("    %s %s/%d%s scope %s %s\n       valid_lft forever preferred_lft forever\n", a.Family, a.Local, a.Prefixlen, brd, a.Scope, a.Label)
			}
		}
	}
	return 0
}

func (p *Proc) printJSON(value any) int {
	text, err := json.Marshal(value)
	if err != nil {
		return 1
	}
	p.Println(string(text))
	return 0
}

func (p *Proc) ipChange(object, verb string, args []string) int {
	if p.UID != 0 {
		return p.quit(2, "RTNETLINK answers: Operation not permitted")
	}
	p.Machine.mu.Lock()
	edit := p.Machine.edit
	p.Machine.mu.Unlock()
	if edit != nil {
		if err := edit(object, verb, args); err != nil {
			return p.quit(1, "%v", err)
		}
		return 0
	}
	if strings.HasPrefix("route", object) {
		return p.Fail(1, "route %s is not simulated", verb)
	}
	list := p.Machine.Interfaces()
	args = slices.DeleteFunc(slices.Clone(args), func(a string) bool { return a == "dev" })
	at := slices.IndexFunc(list, func(i Interface) bool { return slices.Contains(args, i.Name) })
	if at < 0 {
		return p.quit(1, "Cannot find device \"%s\"", strings.Join(args, " "))
	}
	i := &list[at]
	i.Addrs = slices.Clone(i.Addrs)
	for n, word := range args {
		prefix, err := netip.ParsePrefix(word)
		switch {
		case err == nil && verb == "add":
			i.Addrs = append(i.Addrs, prefix)
		case err == nil && verb == "del":
			i.Addrs = slices.DeleteFunc(i.Addrs, func(a netip.Prefix) bool { return a == prefix })
		case word == "up":
			i.Down = false
		case word == "down":
			i.Down = true
		case word == "mtu" && n+1 < len(args):
			i.MTU, _ = strconv.Atoi(args[n+1])
		}
	}
	p.Machine.SetInterfaces(list)
	return 0
}

func (p *Proc) ipRoute(args []string, asJSON, six bool) int {
	type route struct {
		Dst    string `json:"dst"`
		Gw     string `json:"gateway,omitempty"`
		Dev    string `json:"dev"`
		Source string `json:"prefsrc,omitempty"`
	}
	if len(args) > 1 && args[0] == "get" {
		to, err := netip.ParseAddr(args[1])
		if err != nil {
			return p.quit(1, "Error: inet prefix is expected rather than \"%s\".", args[1])
		}
		from := p.Machine.sourceFor(to)
		if via, device := p.Machine.staticRoute(to); via.IsValid() {
			from = p.Machine.sourceFor(via)
			if asJSON {
				return p.printJSON([]route{{Dst: to.String(), Gw: via.String(), Dev: device, Source: from.String()}})
			}
			p.Printf("%s via %s dev %s src %s uid %d \n    cache \n", to, via, device, from, p.UID)
			return 0
		}
		for _, i := range p.Machine.Interfaces() {
			for _, a := range i.Addrs {
				if a.Addr() != from {
					continue
				}
				if asJSON {
					return p.printJSON([]route{{Dst: to.String(), Dev: i.Name, Source: from.String()}})
				}
				p.Printf("%s dev %s src %s uid %d \n    cache \n", to, i.Name, from, p.UID)
				return 0
			}
		}
		return p.quit(2, "RTNETLINK answers: Network is unreachable")
	}
	if len(args) > 0 && !isListVerb(args[0]) {
		return p.ipChange("route", args[0], args[1:])
	}
	onlyDefault := len(args) == 2 && args[1] == "default"
	if len(args) > 1 && !onlyDefault && !slices.Equal(args[1:], []string{"table", "all"}) {
		return p.Fail(1, "the route selector %q is not simulated", strings.Join(args[1:], " "))
	}
	routes := []route{}
	for _, i := range p.Machine.described(false) {
		for _, gateway := range i.Gateways {
			if !i.Down && len(i.Addrs) > 0 && gateway.Is6() == six {
				routes = append(routes, route{Dst: "default", Gw: gateway.String(), Dev: i.Name})
			}
		}
		for _, r := range i.Routes {
			if r.Via.Is6() == six {
				routes = append(routes, route{Dst: r.To.String(), Gw: r.Via.String(), Dev: i.Name})
			}
		}
		for _, a := range i.Addrs {
			if i.Down || a.Addr().Is6() != six {
				continue
			}
			routes = append(routes, route{Dst: a.Masked().String(), Dev: i.Name, Source: a.Addr().String()})
		}
	}
	routes = slices.DeleteFunc(routes, func(r route) bool { return onlyDefault && r.Dst != "default" })
	if asJSON {
		return p.printJSON(routes)
	}
	for _, r := range routes {
		switch {
		case r.Dst == "default":
			p.Printf("default via %s dev %s proto kernel onlink \n", r.Gw, r.Dev)
		case r.Gw != "":
			p.Printf("%s via %s dev %s \n", r.Dst, r.Gw, r.Dev)
		default:
			p.Printf("%s dev %s proto kernel scope link src %s \n", r.Dst, r.Dev, r.Source)
		}
	}
	return 0
}

func isListVerb(word string) bool {
	return word == "ls" || strings.HasPrefix("show", word) || strings.HasPrefix("list", word)
}

// staticRoute is the next hop to an address if a static route is its longest match.
func (m *Machine) staticRoute(to netip.Addr) (via netip.Addr, device string) {
	longest := 0
	consider := func(network netip.Prefix, hop netip.Addr, l link) {
		if !l.Down && network.Contains(to) && network.Bits() > longest {
			longest = network.Bits()
			via, device = hop, l.Name
		}
	}
	for _, l := range m.links(false) {
		for _, a := range l.Addrs {
			consider(a, netip.Addr{}, l)
		}
		for _, r := range l.Routes {
			consider(r.To, r.Via, l)
		}
	}
	return via, device
}
