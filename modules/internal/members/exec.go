package members

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Try runs a command on a host once. Its exit status is an answer, not an error.
func Try(ctx context.Context, t module.Target, host string, c transport.Command) (transport.Result, error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return transport.Result{}, err
	}
	return conn.Run(ctx, c)
}

// Exec runs a command on a host once. An exit status other than 0 is an error.
func Exec(ctx context.Context, t module.Target, host string, c transport.Command) (transport.Result, error) {
	r, err := Try(ctx, t, host, c)
	if err != nil {
		return r, err
	}
	return r, r.Err(c)
}

// Do is Exec for a command whose output is not needed.
func Do(ctx context.Context, t module.Target, host string, c transport.Command) error {
	_, err := Exec(ctx, t, host, c)
	return err
}
