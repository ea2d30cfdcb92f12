package controller

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// dialingOnce is a Network that tries each host only once. Every failed login costs a timeout, and sshd locks an
// address out after a few refusals.
type dialingOnce struct {
	Network
	attempts sync.Map // of *dialAttempt, by host
}

type dialAttempt struct {
	done chan struct{}
	conn transport.Conn
	err  error
}

// Conn implements Network.
func (n *dialingOnce) Conn(ctx context.Context, host string) (transport.Conn, error) {
	stored, begun := n.attempts.LoadOrStore(host, &dialAttempt{done: make(chan struct{})})
	attempt, _ := stored.(*dialAttempt)
	if !begun {
		attempt.conn, attempt.err = n.Network.Conn(ctx, host)
		close(attempt.done)
	}
	<-attempt.done // the first caller's context bounds the wait
	return attempt.conn, attempt.err
}
