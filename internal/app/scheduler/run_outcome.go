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
//   - A run that was skipped to wait for other clusters (worker.skippedByWave) notifies a hold, which is a wait that only
//     a person can end, for example after an incident.
//   - A drift check, which only plans, stores the differences that it has found (worker.driftReport).

// recordOutcome replaces the claim on the board with the outcome of its run (Entry.Settle). notifyEvent is the event to
// notify, or "" for none. A run that a person has started is not notified, because that person sees the result.
func (w *worker) recordOutcome(ctx context.Context, claim schedule.Claim, outcome schedule.Outcome, notifyEvent string) error {
	if outcome.Succeeded() && !w.sch.Drift {
		installedFingerprint := w.beginSoak(ctx, outcome.Run) // of the packages that the soak tests
		outcome.Versions = installedFingerprint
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
	// A manual command that waits for a soak is probably unattended, so recordWaveSkip has posted its hold. Send that message
	// now, because the site may have no timer.
	if w.skippedByWave != nil && w.skippedByWave.heldDuringSoakWait {
		w.outbox.Flush(ctx)
	}
	return err
}

// recordWaveSkip records that the run was skipped because it had to wait for other clusters. A hold may block many
// clusters, but only the one with reportsHold notifies it, once for each reason.
func (w *worker) recordWaveSkip(b *schedule.Board, claim schedule.Claim, outcome schedule.Outcome, post postFunc) {
	skip := w.skippedByWave
	isNewReason := b.Entry(w.sch.Name).SettleSkip(outcome)
	if !isNewReason || hasMessage(b, soakAlertID(skip.Hold)) { // the soak monitor may have been quicker
		return
	}
	unattended := startedByTimer(claim) || skip.heldDuringSoakWait // nobody watches a command that waits for a soak
	if skip.reportsHold && unattended {
		post(w.heldMessage(outcome, skip.rollout, skip.Hold))
	}
}
