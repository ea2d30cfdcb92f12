package guarded

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/iter"
)

// A connection that the change has cut gives no error, only silence.
const (
	answerTime = 3 * time.Second
	loginTime  = 10 * time.Second
)

// node is one node of a running trial, and the ways to it.
type node struct {
	t     module.Target
	name  string
	moved string // its address after the change, if that is another

	fresh   transport.Conn // the latest new connection; nil if there is none
	at      string         // the address that login was given for it
	silence error          // why the latest looks got no answer
	started bool           // it may have a guard
	status  Status         // as last heard
}

// login replaces the node's new connection by one to whichever address answers first. An empty address is the one before
// the change.
func (n *node) login(ctx context.Context, addresses ...string) error {
	n.hangUp()
	ctx, cancel := context.WithTimeout(ctx, loginTime)
	defer cancel()
	var first sync.Mutex
	errs := iter.Mapper[string, error]{MaxGoroutines: len(addresses)}.Map(addresses, func(address *string) error {
		conn, err := n.t.Outside().DialAnew(ctx, n.name, *address)
		if err != nil {
			return err
		}
		first.Lock()
		defer first.Unlock()
		if n.fresh != nil {
			return conn.Close()
		}
		n.fresh, n.at = conn, *address
		cancel()
		return nil
	})
	switch {
	case n.fresh != nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%s does not respond to a new SSH connection, or refuses the login", n.name)
	}
	return fmt.Errorf("cannot open a new SSH connection: %w", errs[0])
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
	if conn != nil { // closing is quicker than ending a command on a connection that hangs
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	} else {
		var err error
		if conn, err = n.t.Conn(ctx, n.name); err != nil {
			return nil, err
		}
	}
	out, err := output(ctx, conn, c)
	if _, ran := errors.AsType[*transport.ExitError](err); err != nil && !ran {
		n.hangUp()
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return nil, fmt.Errorf("%s did not respond over SSH in time", n.name)
		}
	}
	return out, err
}

// compare reads the running state over the new connection, and names how it differs from the snapshot.
func (n *node) compare(ctx context.Context, id string) error {
	c := verb(id, "differences")
	c.Timeout = 2 * loginTime
	out, err := output(ctx, n.fresh, c)
	if err != nil {
		n.hangUp()
		return err
	}
	if left := strings.TrimSpace(string(out)); left != "" {
		return fmt.Errorf("%s: %s", n.name, strings.ReplaceAll(left, "\n", "; "))
	}
	return nil
}

// look reads the guard's status in any way that works, and logs in again if need be. It proves nothing about the change.
func (n *node) look(ctx context.Context, id string) error {
	if n.fresh == nil && n.moved != "" { // the run's own connection is about to hang
		if err := n.login(ctx, n.moved, ""); err != nil {
			return err
		}
	}
	out, err := n.send(ctx, verb(id, "status"))
	if _, ran := errors.AsType[*transport.ExitError](err); err != nil && !ran {
		if err = n.login(ctx, slices.Compact([]string{n.moved, ""})...); err == nil {
			out, err = n.send(ctx, verb(id, "status"))
		}
	}
	if err == nil {
		n.status = ParseStatus(out)
	}
	return err
}
