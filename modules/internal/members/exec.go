package members

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/frame"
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

// Read connects to a host and calls a reader such as guest.Read.
func Read[T any](ctx context.Context, t module.Target, host string, read func(context.Context, string, transport.Conn) (T, error)) (none T, err error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return none, err
	}
	return read(ctx, host, conn)
}

// Answers runs a probe that frame.Command has made on a host.
func Answers(ctx context.Context, t module.Target, host string, probe transport.Command) (frame.Answers, error) {
	r, err := Try(ctx, t, host, probe)
	if err != nil {
		return frame.Answers{}, err
	}
	return frame.Split(r, probe)
}

// Query makes an API call on a host once. Unlike Call, it waits for neither a lock nor a task.
func Query(ctx context.Context, t module.Target, host string, c api.Call, answer any) error {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return err
	}
	return api.Do(ctx, conn, c, answer)
}

// Step is the Apply of a change, or a part of it.
type Step = func(context.Context, module.Target) error

// InOrder runs each step once the one before it has succeeded.
func InOrder(steps ...Step) Step {
	return func(ctx context.Context, t module.Target) error {
		for _, step := range steps {
			if err := step(ctx, t); err != nil {
				return err
			}
		}
		return nil
	}
}
