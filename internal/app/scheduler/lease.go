package scheduler

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// A claim on the board only excludes other scheduled runs. A manual run may still hold the lease on the same hosts.
// The scheduled run then does not fail: it gives up its claim, records the reason on the board (Entry.Obstacle), and
// is tried again at a later tick.

// leaseHeldError is the error of a scheduled run that changed nothing because another run holds the lease.
type leaseHeldError struct{ *engine.LockedError }

// findOtherLease returns another run's lease on the schedule's hosts, or nil. Any node shows a cluster's lease.
// Without a cluster, only the host that blocked the previous attempt is checked.
func (w *worker) findOtherLease(ctx context.Context, claim schedule.Claim) *engine.LockedError {
	b, _, err := w.board.Read(ctx)
	if err != nil {
		return nil //nolint:nilerr // the run finds the lease by itself then
	}
	if w.sch.Cluster != "" {
		return w.controller.Lease(ctx, w.net, w.board.Hosts()[0])
	}
	obstacle := b.Entry(w.sch.Name).Obstacle
	wasPostponed := obstacle != nil && obstacle.Due.Equal(claim.Due)
	if wasPostponed && obstacle.Locked != "" { // Locked names the host with the lease
		return w.controller.Lease(ctx, w.net, obstacle.Locked)
	}
	return nil
}

// postponeForLease releases the claim while another run holds the lease. The scheduled run is planned again after that
// run has ended.
func (w *worker) postponeForLease(ctx context.Context, claim schedule.Claim, other *engine.LockedError) error {
	reason := fmt.Sprintf("run %s of %s (%s) has the lease on %s", other.Owner.Run, other.Owner.Controller, other.Owner.Runbook, other.Host)
	w.controller.View.Info("schedule " + w.sch.Name + " is waiting: " + reason)
	return w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		e, err := w.claimedEntry(b)
		if err != nil {
			return err
		}
		e.Claim, e.Obstacle = nil, &schedule.Obstacle{Due: claim.Due, Reason: reason, Locked: other.Host}
		if w.sch.CatchUp && !now.Before(w.sch.LatestStart(claim.Due)) { // without catch-up, a later tick reports the run as missed
			post(w.lateMessage(claim.Due, reason))
		}
		return nil
	})
}
