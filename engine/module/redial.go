package module

import (
	"context"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Redialer is a Target for changes that can break the connections to a host, or move its address.
type Redialer interface {
	// DialAnew logs in over a new connection, which the caller closes. An empty address is the host's present one. At any
	// other the host must show the same host key.
	DialAnew(ctx context.Context, host, address string) (transport.Conn, error)
	// MayMove notes in the journal that the host may be at another address from now on, so that a resumed run finds it.
	MayMove(ctx context.Context, host, address string) error
	// Reconnect drops those of the run's connections to a host that no longer answer. With an address, the run reaches the
	// host there from now on.
	Reconnect(host, address string)
}
