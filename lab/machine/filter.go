package machine

import "net/netip"

// Packet is the first packet of a connection. Later ones always pass a filter.
type Packet struct {
	Protocol string // "tcp", "udp", or "icmp" for a ping
	From, To netip.Addr
	// Port is the destination's. A SourcePort of 0 is any that the kernel picks.
	Port, SourcePort int
}

// Connection is the packet that opens a TCP connection.
func Connection(from, to netip.Addr, port int) Packet {
	return Packet{Protocol: "tcp", From: from, To: to, Port: port}
}

// Datagram is a UDP packet that has the same port at both ends, as corosync's have.
func Datagram(from, to netip.Addr, port int) Packet {
	return Packet{Protocol: "udp", From: from, To: to, Port: port, SourcePort: port}
}

// Verdict is what a filter does with a packet.
type Verdict int

// The verdicts of a filter.
const (
	Accept Verdict = iota
	Drop
	Reject
)

// Filter judges the packets that leave a machine or come to it.
type Filter func(outgoing bool, p Packet) Verdict

// SetFilter gives the machine a packet filter; nil takes it away.
func (m *Machine) SetFilter(f Filter) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.filter = f
}

// Judge asks the machine's own filter.
func (m *Machine) Judge(outgoing bool, p Packet) Verdict {
	m.mu.Lock()
	f := m.filter
	m.mu.Unlock()
	if f == nil {
		return Accept
	}
	return f(outgoing, p)
}

// Passes reports whether the filters of this machine and of another let a packet through to there.
func (m *Machine) Passes(to *Machine, p Packet) bool {
	return m == to || m.Judge(true, p) == Accept && to.Judge(false, p) == Accept
}
