package sshx

import (
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// HasAlias reports whether ssh_config gives a host's name a HostName other than the host's address.
func (d *Dialer) HasAlias(ctx context.Context, h inventory.Host) bool {
	named := h
	named.Address = h.Name
	ep, err := d.endpoint(ctx, named)
	return err == nil && ep.address != h.Name && ep.address != h.Address
}

// explainHostName adds to a failed connection that ssh would have connected to another address.
func (ep endpoint) explainHostName(err error) error {
	if failed, ok := errors.AsType[*transport.UnreachableError](err); ok && ep.ignoredHostName != "" {
		failed.Hint = fmt.Sprintf("ssh_config sets HostName %s, which pxrun ignores for an IP address. "+
			"To connect there, use a Host alias as the address. Otherwise: %s", ep.ignoredHostName, failed.Hint)
	}
	return err
}
