package machine

import (
	"fmt"
	"net/netip"
	"strings"
)

// Link is an interface with its place among bridges, bonds and VLANs.
type Link struct {
	Interface
	// Kind is the kernel's word: bridge, bond, vlan, tun; "" is a NIC. Data are the details of that kind.
	Kind string
	Data map[string]any
	// Master is the bridge or bond that it belongs to, Parent the device below a VLAN.
	Master, MasterKind, Parent string
	// MAC is its address; "" is one made from its name.
	MAC       string
	NoCarrier bool
	Gateways  []netip.Addr
	// Routes are those that were added by hand.
	Routes []Route
}

// Route leads to a network through a gateway.
type Route struct {
	To  netip.Prefix
	Via netip.Addr
}

// EditLinks lets edit carry out the calls of ip that change a link, an address or a route.
func (m *Machine) EditLinks(edit func(object, verb string, args []string) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.edit = edit
}

// DescribeLinks lets describe say what ip shows of the machine's interfaces. With ports, ip asks also for the devices that have no
// configuration of their own.
func (m *Machine) DescribeLinks(describe func(list []Interface, ports bool) []Link) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.describe = describe
}

// described are the links but the loopback. Without a description, the gateway is the first address of the first network.
func (m *Machine) described(ports bool) (out []Link) {
	m.mu.Lock()
	describe := m.describe
	m.mu.Unlock()
	if describe != nil {
		return describe(m.Interfaces(), ports)
	}
	for n, i := range m.Interfaces() {
		l := Link{Interface: i}
		for _, a := range i.Addrs {
			if n == 0 && l.Gateways == nil && a.Addr().Is4() {
				l.Gateways = []netip.Addr{a.Masked().Addr().Next()}
			}
		}
		out = append(out, l)
	}
	return out
}

// linkInfo is what `ip -d` adds.
type linkInfo struct {
	Kind      string         `json:"info_kind,omitempty"`
	Data      map[string]any `json:"info_data,omitempty"`
	SlaveKind string         `json:"info_slave_kind,omitempty"`
}

// title is the name with the device below it.
func (l ipLink) title() string {
	if l.Parent != "" {
		return l.Name + "@" + l.Parent
	}
	return l.Name
}

// head is the first line of a link.
func (l ipLink) head() string {
	master := ""
	if l.Master != "" {
		master = " master " + l.Master
	}
	return fmt.Sprintf("%d: %s: <%s> mtu %d qdisc %s%s state %s group default qlen 1000",
		l.Index, l.title(), strings.Join(l.Flags, ","), l.MTU, l.Qdisc, master, l.State)
}

// details is what `ip -d -o` adds to a link's line.
func (l ipLink) details() string {
	text := " promiscuity 0 "
	if l.Info == nil {
		return text
	}
	if l.Info.Kind != "" {
		text += `\    ` + l.Info.Kind + " "
	}
	for _, key := range []string{"protocol", "id", "mode", "vlan_filtering"} {
		if value, ok := l.Info.Data[key]; ok {
			text += fmt.Sprint(key, " ", value, " ")
		}
	}
	if l.Info.SlaveKind != "" {
		text += `\    ` + l.Info.SlaveKind + "_slave "
	}
	return text
}
