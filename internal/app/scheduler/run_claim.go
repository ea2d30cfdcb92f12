package scheduler

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc"
)

var (
	errClaimLost  = errors.New("another controller has taken over the run")
	errWindowOver = errors.New("the schedule's window ended before the run could start")
)

// recordOutcomeTimeout limits the work after a run has ended. An interrupt does not cancel that work.
const recordOutcomeTimeout = 5 * time.Minute

// runClaim starts or resumes the run that this process has claimed, and renews the claim meanwhile. What then becomes
// of the claim depends on the run:
//
//  1. It could not start, because another run has the cluster's lease: it is postponed (postponeForLease).
//  2. It has ended: its outcome replaces the claim (recordOutcome).
//  3. A shutdown of this machine has cut it short: the claim is handed over to the next controller (handOverClaim).
//  4. It is unfinished for another reason: the claim expires, at once if there is an error, and a takeover follows.
func (w *worker) runClaim(ctx context.Context, claim schedule.Claim) error {
	renewCtx, stopRenewing := context.WithCancel(context.WithoutCancel(ctx))
	var renewer conc.WaitGroup
	renewer.Go(func() { w.renewClaim(renewCtx) })
	defer renewer.Wait()
	defer stopRenewing()

	result, runErr := w.startOrResume(ctx, claim)
	outcome := result.Outcome
	w.lastRunID = outcome.Run
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordOutcomeTimeout)
	defer cancel()
	if locked, ok := errors.AsType[*leaseHeldError](runErr); ok {
		return w.postponeForLease(ctx, claim, locked.LockedError)
	}
	shuttingDown := w.signals.HandingOver()
	cutShort := shuttingDown && w.localRunStatus(outcome.Run) == "" // the run's journal has no final status
	hasEnded := outcome.Status != ""
	if hasEnded && !cutShort {
		return cmp.Or(runErr, w.recordOutcome(ctx, claim, outcome, result.notifyEvent))
	}

	// The run is unfinished, so its claim must expire for another try.
	stopRenewing()
	renewer.Wait() // a renewal in progress would bring the claim back
	if cutShort {
		return w.handOverClaim(ctx, claim, runErr)
	}
	if runErr == nil {
		return nil
	}
	return errors.Join(runErr, w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) {
		e.Claim.Expires = now
		e.Claim.Failure = w.controller.Secrets.Redact(transport.Explain(runErr))
	}))
}

// handOverClaim lets another controller take over at once, because this machine shuts down.
func (w *worker) handOverClaim(ctx context.Context, claim schedule.Claim, runErr error) error {
	w.restarting = controller.ExitCode(runErr) == engine.ExitRestarting // the run itself reboots this machine
	err := w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) {
		e.Claim.Expires = now
		e.Claim.HandedOver = true
		e.Claim.Restart = w.restarting
	})
	if w.restarting && !startedByTimer(claim) { // the person's command exits with that code
		return runErr
	}
	return err
}

// renewClaim renews the claim until ctx ends. Losing the claim does not stop the run: a run cannot start without its
// claim, and afterwards the lease excludes a second controller.
func (w *worker) renewClaim(ctx context.Context) {
	extend := func(e *schedule.Entry, now time.Time) { e.Take(*e.Claim, now, w.claimant) } // sets a new expiry time
	pause := schedule.RenewEvery
	for wait.Sleep(ctx, pause) == nil {
		switch err := w.updateClaimedEntry(ctx, extend); {
		case errors.Is(err, errClaimLost):
			return
		case err != nil:
			pause = pollInterval
		default:
			pause = schedule.RenewEvery
		}
	}
}

func startedByTimer(claim schedule.Claim) bool { return claim.StartedBy == "" }
