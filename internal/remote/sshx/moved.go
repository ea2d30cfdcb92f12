package sshx

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc"
)

// recheckTime is how long a connection has to answer after the network of its host has changed.
const recheckTime = 2 * time.Second

// way is how a connection reaches its host. The zero value is the usual one.
type way struct {
	// address replaces the host's own for the network only: the host key is checked as before.
	address string
	// anew keeps to that address, and shares no connection to a jump host that is a cluster node.
	anew bool
	// peek, if set, receives the host key, and the connection ends there.
	peek *transport.HostKey
}

// DialAnew is Dial for proving that a host can still be logged in to. An empty address is the host's present one.
func (d *Dialer) DialAnew(ctx context.Context, h inventory.Host, address string) (transport.Conn, error) {
	if address == "" {
		address = d.movedTo(h.Name)
	}
	return d.dial(ctx, h, way{address: address, anew: true})
}

// Reconnect cuts the connections to a host that no longer answer, so that the next command makes a new one. With an address
// it cuts all, and the host is looked for there first from now on.
func (d *Dialer) Reconnect(host, address string) {
	var links []*link
	d.mu.Lock()
	if address != "" {
		d.moved[host] = address
	}
	conns := slices.Collect(maps.Keys(d.conns))
	for _, b := range d.bastions {
		select {
		case <-b.done:
			links = append(links, b.link)
		default:
		}
	}
	d.mu.Unlock()
	for _, c := range conns {
		if c.host.Name == host && !c.way.anew {
			links = append(links, c.settled())
		}
	}
	var checks conc.WaitGroup
	for _, l := range links {
		switch {
		case l == nil || l.name != host:
		case address != "":
			checks.Go(l.close)
		default:
			checks.Go(func() { l.askForLife(recheckTime) })
		}
	}
	checks.Wait()
}

// settled gives up an attempt to connect, which may wait for packets that were lost, and returns the link if there is one.
func (c *conn) settled() *link {
	c.mu.Lock()
	l, d := c.link, c.dialing
	c.mu.Unlock()
	if d == nil {
		return l
	}
	d.cancel()
	<-d.done
	return d.link
}

func (d *Dialer) movedTo(host string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.moved[host]
}

// follow makes a link to a host. One that has moved may be back at its own address, if the move was reverted.
func (d *Dialer) follow(ctx context.Context, h inventory.Host, w way) (*link, error) {
	moved := d.movedTo(h.Name)
	if w.anew || moved == "" {
		return d.link(ctx, h, w)
	}
	l, err := d.link(ctx, h, way{address: moved})
	if err == nil || ctx.Err() != nil {
		return l, err
	}
	l, again := d.link(ctx, h, w)
	if again != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.moved, h.Name)
	return l, nil
}

// firstLook is how long each address of a host with a previous one is given to answer at first.
const firstLook = time.Second

// linkMoving tries the address of a host and its previous one, briefly and then in earnest. If neither answers, the error is
// that of the address.
func (d *Dialer) linkMoving(ctx context.Context, h inventory.Host, w way) (*link, error) {
	previous := h
	previous.Address, previous.PreviousAddress = h.PreviousAddress, ""
	failedAt := func(phase string, err error) bool {
		e, ok := errors.AsType[*transport.UnreachableError](err)
		return ok && e.Phase == phase
	}
	for _, at := range []inventory.Host{h, previous} {
		quick := at
		quick.SSH.ConnectTimeout = firstLook
		switch l, err := d.linkAt(ctx, quick, w); {
		case failedAt(phaseConnect, err):
		case errors.Is(err, errSlow): // it answers, and needs more time
			return d.linkAt(ctx, at, w)
		default:
			return l, err
		}
	}
	l, err := d.linkAt(ctx, h, w)
	if failedAt(phaseConnect, err) {
		if l, err := d.linkAt(ctx, previous, w); err == nil {
			return l, nil
		}
	}
	return l, err
}

// throughAnew is like through, over a connection to the jump host that ends with the one that it carries.
func (d *Dialer) throughAnew(ctx context.Context, ep endpoint) (net.Conn, error) {
	l, err := d.openBastion(ctx, ep.jump)
	if err != nil {
		return nil, err
	}
	c, err := l.client.DialContext(ctx, "tcp", ep.place())
	if err != nil {
		l.close()
		return nil, err
	}
	return carried{c, l}, nil
}

type carried struct {
	net.Conn
	by *link
}

func (c carried) Close() error {
	c.by.close()
	return nil
}
