package machine

import (
	"net/netip"
	"slices"
	"strings"
)

// Firewall is Proxmox's host firewall without rules. It drops pings, and TCP except to the management ports from the
// management networks. Corosync's packets and ARP pass (pve-firewall 6.0.4, Firewall.pm, enable_host_firewall).
type Firewall struct {
	// Management is the IP set of that name. The network of the machine's first address always belongs to it.
	Management []netip.Prefix
}

// SetFirewall puts a firewall before the machine; nil takes it away.
func (m *Machine) SetFirewall(f *Firewall) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.firewall = f
}

// echo stands for a ping where a TCP port is asked for.
const echo = 0

// Drops reports whether the machine's firewall drops a connection from an address to a TCP port.
func (m *Machine) Drops(from netip.Addr, port int) bool {
	m.mu.Lock()
	f := m.firewall
	m.mu.Unlock()
	if f == nil || m.Owns(from) {
		return false
	}
	management := slices.Clone(f.Management)
	if all := m.Interfaces(); len(all) > 0 {
		management = append(management, all[0].Addrs...)
	}
	managing := port == 22 || port == 8006 || port == 3128 || port >= 5900 && port <= 5999 || port >= 60000 && port <= 60050
	return !managing || !slices.ContainsFunc(management, func(p netip.Prefix) bool { return p.Contains(from) })
}

// reachPort is reach for a TCP connection, which a firewall may drop.
func (m *Machine) reachPort(host string, port int) (to *Machine, at netip.Addr, path Path) {
	to, from, at, path := m.reach(host)
	if to != nil && (to.Drops(from, port) || !m.Passes(to, Connection(from, at, port))) {
		path.Reachable = false
	}
	return to, at, path
}

// Connects reports whether a new TCP connection gets to a port of a host, whether or not anything listens there.
func (m *Machine) Connects(host string, port int) bool {
	_, _, path := m.reachPort(host, port)
	return path.Reachable
}

// ipNeighbour is "ip neigh show to ADDRESS", as it is after packets were sent there. Other selections list nothing.
func (p *Proc) ipNeighbour(args []string) int {
	if len(args) > 0 && !isListVerb(args[0]) {
		return p.Fail(1, "neighbour %s is not simulated", args[0])
	}
	if len(args) != 3 || args[1] != "to" {
		return 0
	}
	addr, err := netip.ParseAddr(args[2])
	if err != nil {
		return p.Fail(1, "the selector %q is not simulated", strings.Join(args[1:], " "))
	}
	for _, l := range p.Machine.links(false) {
		if l.Down || p.Machine.Owns(addr) || !slices.ContainsFunc(l.Addrs, func(n netip.Prefix) bool { return n.Contains(addr) }) {
			continue
		}
		if other, _, _, path := p.Machine.reach(args[2]); other != nil && path.Reachable && other.Up() {
			p.Printf("%s dev %s lladdr %s REACHABLE \n", addr, l.Name, other.answeringMAC(l))
		} else {
			p.Printf("%s dev %s FAILED \n", addr, l.Name)
		}
	}
	return 0
}

// answeringMAC is the address that neighbours see. A machine inside a guest has that of the guest's first card.
func (m *Machine) answeringMAC(l link) string {
	if card, err := m.FS.ReadFile("/sys/class/net/eth0/address"); err == nil {
		return strings.TrimSpace(string(card))
	}
	return m.mac(l)
}
