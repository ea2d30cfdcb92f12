package scheduler

import (
	"cmp"
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// A scheduled run is abandoned if its controller has died and its claim has expired. This file handles the abandoned
// runs that takeOver does not continue: it records their outcome on the board, as their controller would have done.

// abandonedRun is what takeOver has read about the run of an expired claim.
type abandonedRun struct {
	claim        schedule.Claim
	record       *journal.Record // nil if there is none, or it cannot be read
	readErr      error           // why the record cannot be read
	mayHaveBegun bool            // false only if the run is known to have left no record
	versions     string          // the package fingerprint, if the run has succeeded
	replaced     string          // says which later run has done the work, or ""
}

func (r abandonedRun) hasEnded() bool { return r.record != nil && r.record.State == journal.Over }

// finalOutcome returns the outcome to record for a run, or nil if the run should be continued.
func (w *worker) finalOutcome(b *schedule.Board, run abandonedRun, now time.Time) *schedule.Outcome {
	// A run is not resumed if a later run has replaced it, its schedule was deleted, or the schedule forbids a takeover now.
	whyNotResume := cmp.Or(run.replaced, w.removalReason, w.sch.NoTakeover(b, now, run.mayHaveBegun))
	switch {
	case run.hasEnded():
		return &schedule.Outcome{Firing: run.claim.Firing, Ended: now, Status: run.record.History.Status, Versions: run.versions}
	case isRolledBack(run.record):
		outcome := rolledBackOutcome(run.record)
		outcome.Firing = run.claim.Firing
		return &outcome
	case whyNotResume != "":
		stopped := run.claim.Controller
		if run.claim.Failure != "" { // the claim names a controller that failed to take over, not the one that died
			stopped = "its controller"
		}
		return &schedule.Outcome{
			Firing: run.claim.Firing, Ended: now, Status: schedule.Interrupted,
			Reason: stopped + " stopped, and " + whyNotResume,
		}
	}
	return nil
}

// closeAbandonedRun replaces the claim with the outcome, and brings the run's notifications up to date.
func (w *worker) closeAbandonedRun(b *schedule.Board, run abandonedRun, outcome schedule.Outcome, now time.Time, post postFunc) {
	if run.hasEnded() { // its controller may have died before it sent the messages
		b.Outbox.Add(w.controller.OwedBy(run.record, w.requestForClaim(run.claim), w.outbox)...)
	}
	if !run.mayHaveBegun { // there is no run to show or resume
		outcome.Run = ""
	}
	b.Entry(w.sch.Name).Settle(outcome)
	if outcome.Status == schedule.Interrupted {
		post(w.outcomeMessage(outcome, eventByStatus))
	}
	b.Outbox.Withdraw(notify.QuestionsOf(run.claim.Run), now) // nobody can answer the run's questions any more
}

// fingerprintAfter returns the package fingerprint of a successful run whose controller died before it recorded the
// outcome.
func (w *worker) fingerprintAfter(ctx context.Context, record *journal.Record) string {
	if record == nil || record.State != journal.Over || !(schedule.Outcome{Status: record.History.Status}).Succeeded() {
		return ""
	}
	return w.readPackageFingerprint(ctx, unchangedSince(record.History.Last))
}
