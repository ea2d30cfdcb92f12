package sshx

import (
	"context"
	"net"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
)

// agentPatience is how long an agent may take to list its keys. All its hosts wait for it.
const agentPatience = 10 * time.Second

// agents are the SSH agents of one dialer, by socket. Each is asked for its keys once.
type agents struct {
	patience time.Duration
	lists    memo[string, agentList]

	mu    sync.Mutex
	conns []net.Conn

	requests sync.WaitGroup
}

type agentList struct {
	keys []ssh.Signer
	err  error
}

// keys lists an agent's keys. Without a socket there are none.
func (a *agents) keys(ctx context.Context, socket string) ([]ssh.Signer, error) {
	if socket == "" {
		return nil, nil
	}
	var list agentList
	err := a.await(ctx, func() (err error) {
		list, err = a.lists.get(ctx, socket, func() (agentList, error) {
			keys, err := a.list(context.WithoutCancel(ctx), socket)
			return agentList{keys, err}, nil // a failure is remembered too
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return list.keys, list.err
}

func (a *agents) list(ctx context.Context, socket string) ([]ssh.Signer, error) {
	conn, err := (&net.Dialer{Timeout: a.patience}).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	a.conns = append(a.conns, conn)
	a.mu.Unlock()
	if err := conn.SetDeadline(time.Now().Add(a.patience)); err != nil {
		return nil, err
	}
	keys, err := agent.NewClient(conn).Signers()
	if err != nil {
		return nil, err
	}
	return keys, conn.SetDeadline(time.Time{}) // a signature may wait for a person
}

func (a *agents) sign(ctx context.Context, request func() (*ssh.Signature, error)) (*ssh.Signature, error) {
	var signature *ssh.Signature
	if err := a.await(ctx, func() (err error) { signature, err = request(); return err }); err != nil {
		return nil, err
	}
	return signature, nil
}

// await gives up on a request when ctx ends. The request itself ends with its answer, or with close.
func (a *agents) await(ctx context.Context, request func() error) error {
	done := make(chan error, 1)
	a.requests.Go(func() { done <- request() })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (a *agents) close() {
	defer a.requests.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, conn := range a.conns {
		_ = conn.Close()
	}
}
