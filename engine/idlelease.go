package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

// A rolling block may wait for hours until its maintenance window opens. It gives up the cluster's lease meanwhile, so that it
// does not block other runs.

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
	r, block := g.r, g.b
	hasPendingUndos := slices.ContainsFunc(r.undos.listPending(), func(p pendingUndo) bool { return p.Run == r.e.cfg.RunID })
	if canRelease := r.unlock != nil; !canRelease || hasPendingUndos {
		return nil
	}
	if isTopLevel := slices.Contains(r.b.rb.Steps, Step(block)); !isTopLevel { // Other steps may run beside a nested block.
		return nil
	}
	return r.unlock()
}

// reacquireLease takes the lease again. If another run holds the lease, it retries until the window closes.
func (g *rolling) reacquireLease(ctx context.Context, retake func() error) error {
	e, block := g.r.e, g.b
	_, closes := block.Hours.At(e.cfg.Clock.Now())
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
			const format = "waiting for run %s of %s (%s), which holds the lease (lock)"
			why := fmt.Sprintf(format, holder, other.Owner.Controller, other.Owner.Runbook)
			e.tell(ctx, noStep, noHost, event.Paused{Block: block.Name, Until: closes, Reason: why})
		}
		if failures == maxLeaseFailures || !e.cfg.Clock.Now().Add(leaseRetryInterval).Before(closes) {
			return err
		}
		if err := e.cfg.Clock.Sleep(ctx, leaseRetryInterval); err != nil {
			return cause(ctx, err)
		}
	}
}

// releaseIdleLeases is run.unlock for a task of a script. It releases all leases of the script, or returns nil if other tasks
// still need them. retake gets only those that the waiting task needs, since later tasks take their own.
func (s *Series) releaseIdleLeases(ctx context.Context, r *run) (retake func() error) {
	s.holding <- struct{}{} // This channel is the lock for s.leases and s.release.
	defer func() { <-s.holding }()
	if runningTasks := s.users.Load(); runningTasks > 1 {
		return nil
	}
	for _, release := range slices.Backward(s.release) {
		release()
	}
	s.release = nil
	clear(s.leases)
	return func() error {
		lease, err := s.hold(ctx, r.b)
		if err != nil {
			return err
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.lease = lease
		return nil
	}
}
