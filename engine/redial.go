package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Redialer opens new connections to a host after a network change, possibly at a new address. The engine uses it to
// implement module.Outside, with the methods of target below. An empty address always means the host's current one.
type Redialer interface {
	// DialAnew opens an additional connection, which the caller closes.
	DialAnew(ctx context.Context, h inventory.Host, address string) (transport.Conn, error)
	// Reconnect drops the run's dead connections to the host. Later ones go to the address.
	Reconnect(host, address string)
}

// DialAnew lets a module test that a new login still works after its change.
func (t *target) DialAnew(ctx context.Context, host, address string) (transport.Conn, error) {
	if !t.mayWrite() {
		return nil, &transport.ReadOnlyError{Command: "a new connection to " + host}
	}
	hostLink, err := t.e.links.of(t.b.rb.Site, host)
	if err != nil {
		return nil, err
	}
	var c conn
	switch {
	case t.e.cfg.Redial != nil:
		c, err = t.e.cfg.Redial.DialAnew(ctx, hostLink.host, address)
	case address == "":
		c, err = t.e.cfg.Dial(ctx, hostLink.host)
	default:
		err = fmt.Errorf("%s: this run cannot reconnect to a host at a new address: %w", host, errors.ErrUnsupported)
	}
	if err != nil {
		return nil, err
	}
	return transport.Trace(host, hostLink.ran)(c), nil // Its commands are logged like those of the run's own connection.
}

// MayMove writes a host's future address to the journal, so that a resume finds the host there.
func (t *target) MayMove(ctx context.Context, host, address string) error {
	note := event.Note{Text: "will be reached at " + address + " after the change", Address: address}
	return t.e.cfg.Bus.Emit(ctx, t.n.task.Path, host, note)
}

// Reconnect makes the run continue on working connections.
func (t *target) Reconnect(host, address string) {
	if t.e.cfg.Redial != nil {
		t.e.cfg.Redial.Reconnect(host, address)
	}
	t.dropCachedReads()
}
