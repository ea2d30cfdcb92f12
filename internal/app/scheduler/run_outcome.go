package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
)

// While a scheduled run works, the cluster's board has a claim for it. When the run ends, this file replaces that claim with
// the outcome, such as "failed" or "skipped". A message about the outcome is stored in the same write, and sent later.

// recordOutcome ends a claim. notifyEvent is the event to notify, or "" for none.
func (w *worker) recordOutcome(ctx context.Context, claim schedule.Claim, outcome schedule.Outcome, notifyEvent string) error {
	// A successful run begins the soak of its packages. A drift check only plans, so it has installed none.
	if outcome.Succeeded() && !w.sch.Drift {
		installedFingerprint := w.beginSoak(ctx, outcome.Run)
		outcome.Versions = installedFingerprint
		defer w.wakeMonitor() // the job that watches the soak needs the outcome on the board
	}
	outcome.Reason = w.controller.Secrets.Redact(outcome.Reason)
	err := w.writeOutcomeToBoard(ctx, claim, outcome, notifyEvent)
	if w.skippedByWave != nil && w.skippedByWave.heldDuringSoakWait {
		w.outbox.Flush(ctx) // Send recordWaveSkip's message now: after a manual command, there may be no timer to send it.
	}
	return err
}

func (w *worker) writeOutcomeToBoard(ctx context.Context, claim schedule.Claim, outcome schedule.Outcome, notifyEvent string) error {
	shouldNotify := notifyEvent != "" && startedByTimer(claim) // a person who starts a run sees its result
	err := w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		entry, err := w.claimedEntry(b)
		if err != nil {
			return err
		}
		outcome.Ended = now
		if w.skippedByWave != nil {
			w.recordWaveSkip(b, claim, outcome, post)
		} else {
			entry.Settle(outcome) // replaces the claim
			if shouldNotify {
				post(w.outcomeMessage(outcome, notifyEvent))
			}
		}
		if w.driftReport != nil { // the differences that a drift check has found
			w.storeDrift(b, outcome.Due, now, post)
		}
		return nil
	})
	if shouldNotify && err != nil && !errors.Is(err, errClaimLost) { // the board has not stored the message
		w.postLocally(w.outcomeMessage(outcome, notifyEvent))
	}
	return err
}

// recordWaveSkip ends the claim of a run that did not start, because its cluster has to wait for others in an upgrade in waves.
//
// Ordinary waiting is not notified. A hold is: that is a wait which only a person can end, for example after an incident. One
// hold may block many clusters for many nights, so only one cluster reports it, and only when the reason is new.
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
