package sshx

import (
	"context"
	"sync"
)

// memo computes the value of each key once. Errors are not remembered, so a cancelled caller does not fail the others.
type memo[K comparable, V any] struct {
	mu      sync.Mutex
	entries map[K]*memoEntry[V]
}

type memoEntry[V any] struct {
	lock  chan struct{} // a channel, so that waiting for it can be cancelled
	known bool
	value V
}

func (m *memo[K, V]) get(ctx context.Context, key K, compute func() (V, error)) (value V, err error) {
	m.mu.Lock()
	if m.entries == nil {
		m.entries = map[K]*memoEntry[V]{}
	}
	e := m.entries[key]
	if e == nil {
		e = &memoEntry[V]{lock: make(chan struct{}, 1)}
		m.entries[key] = e
	}
	m.mu.Unlock()
	select {
	case e.lock <- struct{}{}:
		defer func() { <-e.lock }()
	case <-ctx.Done():
		return value, ctx.Err()
	}
	if !e.known {
		e.value, err = compute()
		e.known = err == nil
	}
	return e.value, err
}
