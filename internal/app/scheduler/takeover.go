package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// If a controller dies during a scheduled run, its claim on the board expires. The next controller that sees the
// expired claim reads the run's record from the nodes. If the run has ended, was rolled back or may not be resumed,
// that controller only records the outcome on the board (Entry.Settle). Otherwise it takes the claim and continues the
// run.

// takeOver handles an expired claim. It returns a new claim if this process must continue the run. It returns nil if
// the run is still alive, another controller was quicker, or the outcome is now recorded.
func (w *worker) takeOver(ctx context.Context, expired schedule.Claim) (taken *schedule.Claim, err error) {
	record, readErr := w.readRunRecord(ctx, expired.Run)
	if record != nil && record.State == journal.Running {
		return nil, nil
	}
	run := abandonedRun{
		claim: expired, record: record, mayHaveBegun: record != nil || readErr != nil,
		versions: w.fingerprintAfter(ctx, record), replaced: w.describeReplacement(record),
	}
	var lateErr error // returned after the update, because a failed update would not store its message
	err = w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		taken, lateErr = nil, nil // the update is repeated after a conflict
		entry := b.Entry(w.sch.Name)
		sameClaim := entry.Claim != nil && entry.Claim.Token == expired.Token && entry.Claim.Run == expired.Run
		if !sameClaim || entry.Claim.Live(now) {
			return nil
		}
		if outcome := w.finalOutcome(b, run, now); outcome != nil {
			w.closeAbandonedRun(b, run, *outcome, now, post)
			return nil
		}
		switch {
		case readErr != nil && now.Before(w.sch.LatestStart(expired.Due)):
			return readErr // a later tick tries again
		case readErr != nil:
			lateErr = readErr
			post(w.lateMessage(expired.Due, w.controller.Secrets.Redact(fmt.Sprintf("%s stopped, and %s cannot read the record of run %s: %v",
				expired.Controller, w.controller.Owner, expired.Run, readErr))))
			return nil //nolint:nilerr // the message must be stored; lateErr carries the error
		default:
			next := expired.Successor()
			if record == nil { // there is nothing to resume, so a new run starts
				next.Run = ""
			}
			taken = new(entry.Take(next, now, w.claimant))
			b.Outbox.Supersede(expired.Token, now) // if the old holder returns, it must not notify a failure
			post(w.takeoverMessage(expired))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return taken, lateErr
}

// abandonedRun is what takeOver has read about the run of an expired claim.
type abandonedRun struct {
	claim        schedule.Claim
	record       *journal.Record // nil if there is none, or it cannot be read
	mayHaveBegun bool            // false only if the run is known to have left no record
	versions     string          // the package fingerprint, if the run has succeeded
	replaced     string          // says which later run has done the work, or ""
}

func (r abandonedRun) hasEnded() bool { return r.record != nil && r.record.State == journal.Over }

// finalOutcome returns the outcome to record for a run, or nil if the run should be continued.
func (w *worker) finalOutcome(b *schedule.Board, run abandonedRun, now time.Time) *schedule.Outcome {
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
		if run.claim.Failure != "" { // the claim belongs to a successor, which is still alive
			stopped = "its controller"
		}
		return &schedule.Outcome{Firing: run.claim.Firing, Ended: now, Status: schedule.Interrupted, Reason: stopped + " stopped, and " + whyNotResume}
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
		post(w.outcomeMessage(outcome, ""))
	}
	b.Outbox.Withdraw(notify.QuestionsOf(run.claim.Run), now)
}

// fingerprintAfter returns the package fingerprint of a successful run whose controller died before it recorded the
// outcome.
func (w *worker) fingerprintAfter(ctx context.Context, record *journal.Record) string {
	if record == nil || record.State != journal.Over || !(schedule.Outcome{Status: record.History.Status}).Succeeded() {
		return ""
	}
	return w.readPackageFingerprint(ctx, unchangedSince(record.History.Last))
}

// readRunRecord is the newest record of a run; nil if the run has changed nothing, and so left none.
func (w *worker) readRunRecord(ctx context.Context, id string) (*journal.Record, error) {
	if id == "" {
		return nil, nil
	}
	record, err := w.controller.Record(ctx, w.Request(w.sch), id)
	if _, missing := errors.AsType[*journal.NotFoundError](err); missing {
		return nil, nil
	}
	return record, err
}
