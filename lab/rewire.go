package lab

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/pxrun/pxrun/lab/machine"
)

// knetNotices is how long knet takes to see that a link has gone or come: two heartbeats.
const knetNotices = 2 * time.Second

// cable connects a node's NICs to the lab.
func (h *host) cable() error {
	return h.startup.Cable(hardware.Surroundings{
		NICs: h.spec.NICs, Bonds: h.bonds, Reloading: h.reloading, Changed: h.rewired,
		Taps: func() (taps []hardware.Tap) {
			h.lab.guests.Host(h.spec.Name).TaggedPorts(func(name, bridge, tag string, since time.Duration) {
				taps = append(taps, hardware.Tap{Name: name, Bridge: bridge, Tag: tag, Since: since})
			})
			return taps
		},
	})
}

// reloading keeps what knet believes of the node's links until it notices what a reload does to them.
func (h *host) reloading() {
	l, believed := h.lab, map[[2]netip.Addr]machine.Path{}
	for _, other := range l.all() {
		for _, peer := range other.machine.Addresses() {
			for _, own := range h.machine.Addresses() {
				believed[[2]netip.Addr{own, peer}], believed[[2]netip.Addr{peer, own}] = l.net.knet(own, peer), l.net.knet(peer, own)
			}
		}
	}
	l.net.change(func(n *network) { maps.Copy(n.believed, believed) })
	l.clock.AfterFunc(knetNotices, func() {
		l.net.change(func(n *network) {
			for pair := range believed {
				delete(n.believed, pair)
			}
		})
		l.world.NetworkChanged()
	})
}

// rewired makes the node's addresses known. One that another host has stays with that host.
func (h *host) rewired() {
	for _, a := range h.machine.Addresses() {
		if owner := h.lab.net.host(a.String()); owner == nil || !owner.machine.Owns(a) {
			h.lab.net.change(func(n *network) { n.hosts[a.String()] = h })
		}
	}
	h.lab.world.NetworkChanged()
}

// addressOf is the address that a client means by a name or address of the host.
func (h *host) addressOf(name string) netip.Addr {
	if a, err := netip.ParseAddr(name); err == nil && h.spec.Guest == 0 {
		return a
	}
	return netip.MustParseAddr(h.spec.Address) // checked by Validate
}

// cutOff reports whether the node's configuration or cables keep the outside from an address.
func (h *host) cutOff(a netip.Addr) bool {
	segment, ok := h.startup.Segment(a, a)
	return !ok || segment != ""
}

func miscable(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	if h.startup == nil {
		return nil, notANode(h.spec.Name)
	}
	return func() error { return h.startup.Miscable(f.Value, false) }, h.startup.Miscable(f.Value, true)
}

// wireListener gives the connections of a host's loopback port their wire.
type wireListener struct {
	net.Listener
	h *host
}

func (l wireListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.h.wire(conn), nil
}

// wire is the host's end of a TCP connection. While its address is cut off nothing passes, and nothing is lost.
type wire struct {
	net.Conn
	h      *host
	at     netip.Addr
	ctx    context.Context //nolint:containedctx // ends with the connection
	cancel context.CancelFunc

	mu     sync.Mutex
	unsent [][]byte
}

// wire ties a connection to the address at which the host was last reached: a loopback port does not tell.
func (h *host) wire(conn net.Conn) net.Conn {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := &wire{Conn: conn, h: h, at: h.addressOf(h.dialed)}
	w.ctx, w.cancel = context.WithCancel(h.lab.ctx)
	return w
}

func (h *host) reachedAt(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dialed = name
}

// await waits until packets pass. Like TCP, it gives up after a quarter of an hour.
func (w *wire) await() error {
	const retry, patience = 500 * time.Millisecond, 15 * time.Minute
	for waited := time.Duration(0); w.h.cutOff(w.at); waited += retry {
		if waited > patience || w.h.lab.clock.Sleep(w.ctx, retry) != nil {
			_ = w.Close() // the connection is lost either way
			return net.ErrClosed
		}
	}
	return nil
}

func (w *wire) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if lost := w.await(); lost != nil {
		return 0, lost
	}
	return n, err
}

// Write does not wait for the network, since its callers hold locks.
func (w *wire) Write(b []byte) (int, error) {
	w.mu.Lock()
	if len(w.unsent) == 0 && !w.h.cutOff(w.at) || w.ctx.Err() != nil {
		w.mu.Unlock()
		return w.Conn.Write(b)
	}
	defer w.mu.Unlock()
	if w.unsent = append(w.unsent, slices.Clone(b)); len(w.unsent) == 1 {
		w.h.lab.wg.Go(w.resend)
	}
	return len(b), nil
}

func (w *wire) resend() {
	for more := true; more && w.await() == nil; {
		w.mu.Lock()
		next := w.unsent[0]
		w.mu.Unlock()
		_, _ = w.Conn.Write(next) // Read reports a broken connection
		w.mu.Lock()
		w.unsent = w.unsent[1:]
		more = len(w.unsent) > 0
		w.mu.Unlock()
	}
}

func (w *wire) Close() error {
	w.cancel()
	return w.Conn.Close()
}

// SetLinger lets sshd reset the connection.
func (w *wire) SetLinger(seconds int) error {
	if tcp, ok := w.Conn.(*net.TCPConn); ok {
		return tcp.SetLinger(seconds)
	}
	return nil
}
