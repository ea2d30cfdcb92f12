package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// If a controller dies during a scheduled run, its claim on the board expires. The next controller that sees the
// expired claim reads the run's record from the nodes, and follows the first rule that applies:
//
//  1. The run is still alive, or the claim has changed meanwhile: do nothing.
//  2. The run has ended, was rolled back or may not be resumed: record its outcome on the board.
//  3. The record cannot be read: fail, so that the timer's next tick tries again. Notify the user if the run is late.
//  4. Otherwise take the claim, and continue the run.

// takeOver handles an expired claim. It returns a new claim if this process must continue the run, and otherwise nil.
func (w *worker) takeOver(ctx context.Context, expired schedule.Claim) (*schedule.Claim, error) {
	record, readErr := w.readRunRecord(ctx, expired.Run)
	if record != nil && record.State == journal.Running {
		return nil, nil
	}
	run := abandonedRun{
		claim: expired, record: record, readErr: readErr, mayHaveBegun: record != nil || readErr != nil,
		versions: w.fingerprintAfter(ctx, record), replaced: w.describeReplacement(record),
	}
	var result takeoverResult
	err := w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) (err error) {
		result, err = w.takeOverOnBoard(b, run, now, post)
		return err
	})
	if err != nil {
		return nil, err
	}
	return result.taken, result.notifiedErr
}

type takeoverResult struct {
	taken *schedule.Claim
	// notifiedErr is a failure that must not abort the board's update, because the update stores its notification.
	notifiedErr error
}

// takeOverOnBoard applies the rules within one update of the board. An error aborts that update.
func (w *worker) takeOverOnBoard(b *schedule.Board, run abandonedRun, now time.Time, post postFunc) (takeoverResult, error) {
	entry, expired := b.Entry(w.sch.Name), run.claim
	sameClaim := entry.Claim != nil && entry.Claim.Token == expired.Token && entry.Claim.Run == expired.Run
	if !sameClaim || entry.Claim.Live(now) {
		return takeoverResult{}, nil
	}

	if outcome := w.finalOutcome(b, run, now); outcome != nil {
		w.closeAbandonedRun(b, run, *outcome, now, post)
		return takeoverResult{}, nil
	}

	if run.readErr != nil {
		if now.Before(w.sch.LatestStart(expired.Due)) {
			return takeoverResult{}, run.readErr
		}
		text := fmt.Sprintf("%s stopped, and %s cannot read the record of run %s: %v",
			expired.Controller, w.controller.Owner, expired.Run, run.readErr)
		post(w.lateMessage(expired.Due, w.controller.Secrets.Redact(text)))
		return takeoverResult{notifiedErr: run.readErr}, nil //nolint:nilerr // the result carries the error
	}

	next := expired.Successor()
	if run.record == nil { // there is nothing to resume, so a new run starts
		next.Run = ""
	}
	taken := entry.Take(next, now, w.claimant)
	b.Outbox.Supersede(expired.Token, now) // if the old holder returns, it must not notify a failure
	post(w.takeoverMessage(expired))
	return takeoverResult{taken: &taken}, nil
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
