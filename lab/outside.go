package lab

import (
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// outside is the address from which connections from outside the lab come to the host.
func (h *host) outside() netip.Addr {
	if a, err := netip.ParseAddr(h.lab.spec.Controller); err == nil {
		return a
	}
	bytes := netip.MustParseAddr(h.spec.Address).AsSlice() // checked by Validate
	bytes[len(bytes)-1] = 254
	a, _ := netip.AddrFromSlice(bytes)
	for h.lab.net.host(a.String()) != nil {
		a = a.Prev()
	}
	return a
}

// screen is the error of an SSH connection from outside to a name or address of the host, if its filter stops it.
func (h *host) screen(name string) error {
	to := h.addressOf(name)
	switch h.machine.Judge(false, machine.Connection(h.outside(), to, sshPort)) {
	case machine.Drop:
		return os.NewSyscallError("connect", syscall.ETIMEDOUT)
	case machine.Reject:
		return os.NewSyscallError("connect", syscall.ECONNREFUSED)
	default:
		return nil
	}
}

// synTimeout is how long Linux repeats a connection's first packet, with pauses that double.
const synTimeout = 127 * time.Second

// acceptLater keeps a connection silent while a filter drops its first packet.
func (l *Lab) acceptLater(ctx context.Context, addr string, conn net.Conn) {
	h, err := l.arrive(ctx, conn.RemoteAddr().Network(), addr)
	if err != nil {
		_ = conn.Close() // the client has given up long ago
		return
	}
	h.server.ServeConn(ctx, h.wire(conn))
}

// relayed is a connection that another host of the lab has made for a client.
type relayed struct {
	net.Conn
	from netip.Addr
}

func (r relayed) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(r.from, 45000))
}
