package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
)

// This file writes the end of a claimed run to the board. Three kinds of run need more than their outcome:
//
//   - A successful upgrade starts its soak.
//   - A run that had to wait for other clusters (worker.skippedByWave) may have a problem there to notify.
//   - A drift check, which only plans, stores the differences that it has found (worker.driftReport).

// recordOutcome replaces the claim on the board with the outcome of its run (Entry.Settle). notifyEvent is the event to
// notify, or "" for none. A run that a person has started is not notified, because that person sees the result.
func (w *worker) recordOutcome(ctx context.Context, claim schedule.Claim, outcome schedule.Outcome, notifyEvent string) error {
	if outcome.Succeeded() && !w.sch.Drift {
		outcome.Versions = w.beginSoak(ctx, outcome.Run)
		defer w.wakeMonitor() // the job that watches the soak needs the outcome on the board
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
	// A manual command may have waited unwatched for a soak, until a hold ended the wait. There may be no timer that
	// would send the message about it.
	if w.skippedByWave != nil && w.skippedByWave.heldDuringSoakWait {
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
	unattended := startedByTimer(claim) || skip.heldDuringSoakWait // nobody watches a command that waits for a soak
	if skip.reportsHold && unattended {
		post(w.heldMessage(outcome))
	}
}
