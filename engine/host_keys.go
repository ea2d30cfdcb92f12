package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// HostKeys reads and replaces the trusted SSH keys of hosts. The engine uses it to implement module.Outside, for
// hosts whose machine has been replaced.
type HostKeys interface {
	HostKey(ctx context.Context, h inventory.Host) (transport.HostKey, error)
	TrustHostKey(ctx context.Context, h inventory.Host, key transport.HostKey) error
}

var errNoHostKeys = fmt.Errorf("this run cannot manage host keys: %w", errors.ErrUnsupported)

// HostKey implements module.Outside.
func (t *target) HostKey(ctx context.Context, host string) (transport.HostKey, error) {
	k, err := t.e.links.of(t.b.rb.Site, host)
	switch {
	case err != nil:
		return transport.HostKey{}, err
	case t.e.cfg.HostKeys == nil:
		return transport.HostKey{}, errNoHostKeys
	}
	return t.e.cfg.HostKeys.HostKey(ctx, k.host)
}

// TrustHostKey implements module.Outside.
func (t *target) TrustHostKey(ctx context.Context, host string, key transport.HostKey) error {
	k, err := t.e.links.of(t.b.rb.Site, host)
	switch {
	case err != nil:
		return err
	case !t.mayWrite():
		return &transport.ReadOnlyError{Command: "a new host key for " + host}
	case t.e.cfg.HostKeys == nil:
		return errNoHostKeys
	}
	defer t.e.links.drop(host)
	return t.e.cfg.HostKeys.TrustHostKey(ctx, k.host, key)
}
