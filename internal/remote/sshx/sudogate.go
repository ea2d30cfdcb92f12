package sshx

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
)

// sudoGate lets one session try the sudo password of a host before any other does, and remembers a rejection for the life of the
// dialer: pam_faillock locks an account after three.
type sudoGate struct {
	turn     chan struct{}
	accepted atomic.Bool
	rejected atomic.Bool
	refusal  atomic.Pointer[error]
}

// sudoGates are the gates by host.
type sudoGates struct {
	mu     sync.Mutex
	byHost map[string]*sudoGate
}

func (g *sudoGates) of(host string) *sudoGate {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byHost == nil {
		g.byHost = map[string]*sudoGate{}
	}
	if g.byHost[host] == nil {
		g.byHost[host] = &sudoGate{turn: make(chan struct{}, 1)}
	}
	return g.byHost[host]
}

// checkSudo returns nil once the password is known to be right. The shell that proves it serves the next command.
func (l *link) checkSudo(ctx context.Context) error {
	if !l.become.password {
		return nil
	}
	g := l.become.gate
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if refusal := g.refusal.Load(); refusal != nil {
		return *refusal
	}
	if g.accepted.Load() {
		return nil
	}
	_, err := l.runInShell(ctx, ctx, nil)
	g.accepted.Store(err == nil)
	if lost, ok := errors.AsType[*lostShellError](err); ok {
		return &lostShellError{cause: lost.cause} // no command was sent
	}
	return err
}
