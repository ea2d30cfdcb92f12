package board

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Relay is Run for a command that sends a message. If check rejects the result of a host, the next host is tried.
func (st *Store) Relay(ctx context.Context, c transport.Command, check func(transport.Result) error) error {
	return st.inTurn(ctx, func() error {
		return st.anyHost(ctx, "send the message", func() error {
			r, err := st.ask(ctx, c)
			if err != nil {
				return err
			}
			if err := check(r); err != nil {
				return fmt.Errorf("%s: %w", st.hosts[0].Name, err)
			}
			return nil
		})
	})
}
