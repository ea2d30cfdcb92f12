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
	handedOver := w.signals.HandingOver() && w.localRunStatus(outcome.Run) == "" // a shutdown has cut the run short
	hasEnded := outcome.Status != ""
	if hasEnded && !handedOver {
		return cmp.Or(runErr, w.recordOutcome(ctx, claim, outcome, notifyEvent))
	}

	// The run is unfinished, so its claim must expire for another try.
	stopRenewing()
	renewer.Wait() // a renewal in progress would bring the claim back
	if handedOver {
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
		if w.skippedByWave != nil {
			w.recordWaveSkip(b, claim, outcome, post)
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
	if shouldNotify && err != nil && !errors.Is(err, errClaimLost) { // the board has not stored the message
		w.postLocally(w.outcomeMessage(outcome, notifyEvent))
	}
	if w.skippedByWave != nil && w.skippedByWave.endedSoak { // there may be no timer to send the message
		w.outbox.Flush(ctx)
	}
	return err
}

// recordWaveSkip records that the run was skipped because it had to wait for other clusters. If a person must end
// that wait (a hold), one cluster notifies it, once for each reason.
func (w *worker) recordWaveSkip(b *schedule.Board, claim schedule.Claim, outcome schedule.Outcome, post postFunc) {
	skip := w.skippedByWave
	isNewReason := b.Entry(w.sch.Name).SettleSkip(outcome)
	if !isNewReason || hasMessage(b, soakAlertID(skip.Hold)) { // the soak monitor may have been quicker
		return
	}
	unattended := startedByTimer(claim) || skip.endedSoak // nobody watches a command that waits for a soak
	if skip.reportsHold && unattended {
		post(w.heldMessage(outcome))
	}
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
