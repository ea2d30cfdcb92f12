package machine

import (
	"fmt"
	"net/netip"
	"slices"
)

// Client is the remote end of a TCP connection to a port of the machine.
type Client struct {
	Port int
	From netip.Addr
}

// AddClients lets ss show the clients of a service.
func (m *Machine) AddClients(list func() []Client) {
	m.connections.Store(&list, true)
}

// printConnections is ss -Htn state established, for the services that report their clients.
func (p *Proc) printConnections() {
	var lines []string
	p.Machine.connections.Range(func(list, _ any) bool {
		for _, c := range (*list.(*func() []Client))() {
			local := netip.AddrPortFrom(p.Machine.Addresses()[0], uint16(c.Port))
			lines = append(lines, fmt.Sprintf("0      0      %s %s", local, netip.AddrPortFrom(c.From, 40000)))
		}
		return true
	})
	slices.Sort(lines)
	for _, line := range slices.Compact(lines) {
		p.Println(line)
	}
}
