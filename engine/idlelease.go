package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

const (
	// leaseRetryInterval is the pause between attempts to get the lease back.
	leaseRetryInterval = 15 * time.Second
	// maxLeaseFailures limits the attempts that fail although no other run holds the lease. Some failures are expected,
	// because the connections have been idle for hours.
	maxLeaseFailures = 3
)

// releaseIdleLease releases the lease while a rolling block waits for its window, and returns a function that takes it
// again. It keeps the lease and returns nil if other steps run in parallel, or if the run has pending undos.
func (g *rolling) releaseIdleLease() (retake func() error) {
	r := g.r
	hasPendingUndos := slices.ContainsFunc(r.undos.listPending(), func(p pendingUndo) bool { return p.Run == r.e.cfg.RunID })
	if r.unlock == nil || hasPendingUndos {
		return nil
	}
	if isTopLevel := slices.Contains(r.b.rb.Steps, Step(g.b)); !isTopLevel { // Other steps may run beside a nested block.
		return nil
	}
	return r.unlock()
}

// reacquireLease takes the lease again. If another run holds the lease, it retries until the window closes.
func (g *rolling) reacquireLease(ctx context.Context, retake func() error) error {
	e := g.r.e
	_, closes := g.b.Hours.At(e.cfg.Clock.Now())
	failures, holder := 0, ""
	for {
		err := retake()
		other, locked := errors.AsType[*LockedError](err)
		switch {
		case err == nil:
			return nil
		case !locked:
			failures++
		case other.Owner.Run != holder: // Report each holder once.
			holder = other.Owner.Run
			e.tell(ctx, "", "", event.Paused{Block: g.b.Name, Until: closes, Reason: fmt.Sprintf("waiting for run %s of %s (%s), which holds the lease (lock)",
				holder, other.Owner.Controller, other.Owner.Runbook)})
		}
		if failures == maxLeaseFailures || !e.cfg.Clock.Now().Add(leaseRetryInterval).Before(closes) {
			return err
		}
		if err := e.cfg.Clock.Sleep(ctx, leaseRetryInterval); err != nil {
			return cause(ctx, err)
		}
	}
}

// releaseIdleLeases releases a script's leases while one task waits. It returns nil if other tasks still need them.
func (s *Series) releaseIdleLeases(going context.Context, r *run) (retake func() error) {
	s.holding <- struct{}{} // This channel is the lock for s.leases and s.release.
	defer func() { <-s.holding }()
	if s.users.Load() > 1 {
		return nil
	}
	for _, release := range slices.Backward(s.release) {
		release()
	}
	s.release = nil
	clear(s.leases)
	return func() error {
		lease, err := s.hold(going, r.b)
		if err != nil {
			return err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.lease = lease
		return nil
	}
}
