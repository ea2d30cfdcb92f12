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

// runClaim starts or resumes the run that this process has claimed. It renews the claim meanwhile, and records the
// outcome on the board.
func (w *worker) runClaim(ctx context.Context, claim schedule.Claim) error {
	renewCtx, stopRenewing := context.WithCancel(context.WithoutCancel(ctx))
	var renewer conc.WaitGroup
	renewer.Go(func() { w.renewClaim(renewCtx) })
	defer renewer.Wait()
	defer stopRenewing()

	outcome, notifyEvent, runErr := w.startOrResume(ctx, claim)
	w.lastRunID = outcome.Run
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordOutcomeTimeout)
	defer cancel()
	if locked, ok := errors.AsType[*leaseHeldError](runErr); ok {
		return w.postponeForLease(ctx, claim, locked.LockedError)
	}
	handedOver := w.signals.HandingOver() && w.localRunStatus(outcome.Run) == ""
	if handedOver || outcome.Status == "" {
		stopRenewing()
		renewer.Wait() // a renewal in progress would bring the claim back
	}
	if handedOver { // this machine shuts down, so let another controller take over at once
		w.restarting = controller.ExitCode(runErr) == engine.ExitRestarting
		err := w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) {
			e.Claim.Expires = now
			e.Claim.HandedOver = true
			e.Claim.Restart = w.restarting
		})
		if w.restarting && !startedByTimer(claim) {
			return runErr
		}
		return err
	}
	if outcome.Status == "" { // the run has not ended, so let the claim expire for another try
		if runErr == nil {
			return nil
		}
		return errors.Join(runErr, w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) {
			e.Claim.Expires = now
			e.Claim.Failure = w.controller.Secrets.Redact(transport.Explain(runErr))
		}))
	}
	return cmp.Or(runErr, w.recordOutcome(ctx, claim, outcome, notifyEvent))
}

// recordOutcome replaces the claim on the board with the outcome of its run, and stores the notifications about it.
// After a successful upgrade, it starts the soak: the time for which the cluster is watched before others follow.
// notifyEvent is the event to notify, or "" for none.
func (w *worker) recordOutcome(ctx context.Context, claim schedule.Claim, outcome schedule.Outcome, notifyEvent string) error {
	if outcome.Succeeded() && !w.sch.Drift {
		outcome.Versions = w.beginSoak(ctx, outcome.Run)
		defer w.wakeMonitor()
	}
	outcome.Reason = w.controller.Secrets.Redact(outcome.Reason)
	shouldNotify := notifyEvent != "" && startedByTimer(claim)
	err := w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		e, err := w.claimedEntry(b)
		if err != nil {
			return err
		}
		outcome.Ended = now
		if w.skippedByWave != nil { // the run had to wait for other clusters; each reason is notified once
			isNewReason := e.SettleSkip(outcome) && !hasMessage(b, soakAlertID(w.skippedByWave.Hold))
			unattended := startedByTimer(claim) || w.skippedByWave.endedSoak
			if isNewReason && w.skippedByWave.reportsHold && unattended {
				post(w.heldMessage(outcome))
			}
		} else {
			e.Settle(outcome)
			if shouldNotify {
				post(w.outcomeMessage(outcome, notifyEvent))
			}
		}
		if w.driftReport != nil {
			w.storeDrift(b, outcome.Due, now, post)
		}
		return nil
	})
	if shouldNotify && err != nil && !errors.Is(err, errClaimLost) {
		w.postLocally(w.outcomeMessage(outcome, notifyEvent))
	}
	if w.skippedByWave != nil && w.skippedByWave.endedSoak {
		w.outbox.Flush(ctx)
	}
	return err
}

// renewClaim renews the claim until ctx ends. Losing the claim does not stop the run: a run cannot start without its
// claim, and afterwards the lease excludes a second controller.
func (w *worker) renewClaim(ctx context.Context) {
	for pause := schedule.RenewEvery; wait.Sleep(ctx, pause) == nil; {
		switch err := w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) { e.Take(*e.Claim, now, w.claimant) }); {
		case errors.Is(err, errClaimLost):
			return
		case err != nil:
			pause = pollInterval
		default:
			pause = schedule.RenewEvery
		}
	}
}

// startedByTimer reports whether no person has started the claimed run.
func startedByTimer(claim schedule.Claim) bool { return claim.StartedBy == "" }
