package module

import (
	"context"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Redialer is an optional interface of a Target, which a module gets by type assertion. It is for changes that can break the
// connections to a host or give it a new address, such as a change of its network configuration.
type Redialer interface {
	// DialAnew logs in over a new connection, which the caller closes. If address is empty, it uses the host's current address.
	// At another address, the host must present its known host key.
	DialAnew(ctx context.Context, host, address string) (transport.Conn, error)
	// MayMove writes a host's future address to the journal. Call it before the change, so that a resumed run finds the host.
	MayMove(ctx context.Context, host, address string) error
	// Reconnect drops the run's dead connections to a host, so that the next command opens a new one. If address is not empty,
	// the run uses that address from now on.
	Reconnect(host, address string)
}
