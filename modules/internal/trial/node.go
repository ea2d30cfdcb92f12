package trial

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/transport"
)

// A connection that the change has cut gives no error, only silence.
const (
	answerTime = 4 * time.Second
	loginTime  = 10 * time.Second
)

// node is one node of a running trial, and the ways to it.
type node struct {
	t     module.Target
	dials module.Redialer
	name  string
	moved string // its address after the change, if that is another

	fresh   transport.Conn // the latest new connection; nil if there is none
	at      string         // the address that login was given for it
	silence error          // why the latest looks got no answer
	started bool           // it may have a guard
	status  Status         // as last heard
}

// login replaces the node's new connection. An empty address is the one before the change.
func (n *node) login(ctx context.Context, address string) error {
	n.hangUp()
	ctx, cancel := context.WithTimeout(ctx, loginTime)
	defer cancel()
	conn, err := n.dials.DialAnew(ctx, n.name, address)
	switch {
	case err == nil:
		n.fresh, n.at = conn, address
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%s does not answer a new SSH connection", n.name)
	}
	return fmt.Errorf("no new SSH connection: %w", err)
}

func (n *node) hangUp() {
	if n.fresh != nil {
		_ = n.fresh.Close() // nothing is left to lose on it
		n.fresh = nil
	}
}

// send runs a command over a connection that exists: the new one, or else the run's own.
func (n *node) send(ctx context.Context, c transport.Command) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	conn := n.fresh
	if conn == nil {
		var err error
		if conn, err = n.t.Conn(ctx, n.name); err != nil {
			return nil, err
		}
	}
	out, err := output(ctx, conn, c)
	if _, ran := errors.AsType[*transport.ExitError](err); err != nil && !ran {
		n.hangUp()
	}
	return out, err
}

// look reads the guard's status in any way that works, and logs in again if need be. It proves nothing about the change.
func (n *node) look(ctx context.Context, id string) error {
	addresses := []string{""}
	if n.moved != "" {
		addresses = []string{n.moved, ""}
	}
	out, err := n.send(ctx, verb(id, "status"))
	for _, address := range addresses {
		if _, ran := errors.AsType[*transport.ExitError](err); err == nil || ran {
			break
		}
		if err = n.login(ctx, address); err == nil {
			out, err = n.send(ctx, verb(id, "status"))
		}
	}
	if err == nil {
		n.status = ParseStatus(out)
	}
	return err
}
