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
// implement module.Redialer.
type Redialer interface {
	DialAnew(ctx context.Context, h inventory.Host, address string) (transport.Conn, error)
	Reconnect(host, address string)
}

// DialAnew implements module.Redialer.
func (t *target) DialAnew(ctx context.Context, host, address string) (transport.Conn, error) {
	if !t.acts {
		return nil, &transport.ReadOnlyError{Command: "a new connection to " + host}
	}
	k, err := t.e.links.of(t.b.rb.Site, host)
	if err != nil {
		return nil, err
	}
	var c conn
	switch {
	case t.e.cfg.Redial != nil:
		c, err = t.e.cfg.Redial.DialAnew(ctx, k.host, address)
	case address == "":
		c, err = t.e.cfg.Dial(ctx, k.host)
	default:
		err = fmt.Errorf("%s: this run cannot reconnect to a host at a new address: %w", host, errors.ErrUnsupported)
	}
	if err != nil {
		return nil, err
	}
	return transport.Trace(host, k.ran)(c), nil
}

// MayMove implements module.Redialer.
func (t *target) MayMove(ctx context.Context, host, address string) error {
	note := event.Note{Text: "will be reached at " + address + " after the change", Address: address}
	return t.e.cfg.Bus.Emit(ctx, t.n.task.Path, host, note)
}

// Reconnect implements module.Redialer.
func (t *target) Reconnect(host, address string) {
	if t.e.cfg.Redial != nil {
		t.e.cfg.Redial.Reconnect(host, address)
	}
	t.lookAgain()
}
