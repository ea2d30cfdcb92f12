package scheduler

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// handleDueRun handles the scheduled run of one due time. A zero due time starts nothing, and only takes over an
// abandoned run.
//
// All controllers do this at about the same time, and Schedule.Decide tells each from the shared board what to do.
// Most decisions end the call. It only loops, for about pollLimit, while another process has the claim or the board is
// unreachable. The result's action is Done if the due time needs no more work, and otherwise the timer's next tick
// continues.
func (w *worker) handleDueRun(ctx context.Context, due time.Time) (schedule.Decision, error) {
	done, later := schedule.Decision{Action: schedule.Done}, schedule.Decision{Action: schedule.Wait}
	// A claim also expires if its holder is alive but cannot write the board, for example without quorum. So the holder gets
	// a chance to renew it: a takeover needs two successful reads in a row, unless the holder has given the claim up.
	successfulReads := 0
	began := w.controller.Now()
	for {
		decision, err := w.decideOnBoard(ctx, due)
		if err != nil {
			switch w.handleUnreachableBoard(ctx, due, err) {
			case boardGiveUp:
				return done, err
			case boardRetryNextTick:
				return later, err
			case boardRetrySoon:
				if err := wait.Sleep(ctx, schedule.RenewEvery); err != nil {
					return later, err
				}
			}
			successfulReads = 0
			continue
		}
		successfulReads++
		w.failingSince = time.Time{} // the board is reachable

		pause := pollInterval
		switch decision.Action {
		case schedule.Done, schedule.Wait:
			return decision, nil
		case schedule.Drop: // the run is recorded as skipped or missed
			return done, nil
		case schedule.Ask: // the schedule needs a person's approval for each run, which was just requested
			w.outbox.ReportUnreadable() // warns of notify blocks that get no message, because their secret cannot be read
			return decision, nil
		case schedule.Start: // this process has the claim
			w.outbox.ReportUnreadable()
			return later, w.runClaim(ctx, decision.Claim) // the next tick reads on the board whether the run has an outcome
		case schedule.Watch: // another process's claim may expire soon
		case schedule.Recover: // another process's claim has expired
			if successfulReads < 2 && !decision.Claim.HandedOver {
				pause = schedule.RenewEvery
				break
			}
			claim, err := w.takeOver(ctx, decision.Claim)
			if claim != nil {
				return later, w.runClaim(ctx, *claim)
			}
			if err != nil {
				return later, err
			}
			// The run is still alive, has ended, or went to another controller. The next decision shows which.
		}

		if w.controller.Now().Sub(began) > pollLimit {
			return later, nil
		}
		if err := wait.Sleep(ctx, pause); err != nil {
			return later, err
		}
	}
}

// decideOnBoard calls Schedule.Decide, which may take the claim, in one update of the board. The same update stores
// the notifications that the decision calls for.
func (w *worker) decideOnBoard(ctx context.Context, due time.Time) (decision schedule.Decision, err error) {
	err = w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		w.needsSweep = len(w.removedClaims(b)) > 0 // claims of deleted schedules are cleaned up afterwards
		entry := b.Entry(w.sch.Name)
		if !due.IsZero() {
			// Observe stores this controller's definition of the schedule, and compares it with those of the others.
			if differs := w.sch.Observe(entry, due, now, w.claimant.Controller); differs {
				post(w.conflictMessage(due, *entry.Conflict))
			}
		}
		w.loadApprovalSettings(ctx, entry)
		decision = w.sch.Decide(b, due, now, w.claimant)
		// A read-only drift check gives way to other runs. That is normal, and needs no message.
		driftCheckYielded := w.sch.Drift && decision.Outcome.Status == schedule.LeftOut
		if decision.Action == schedule.Ask {
			editedSinceLastRequest := decision.Changed
			w.requestApproval(entry, editedSinceLastRequest, post)
		} else if decision.Action == schedule.Drop && !driftCheckYielded {
			post(w.outcomeMessage(decision.Outcome, eventByStatus))
		}
		w.sawRunInProgress = b.Busy(now) != "" // in case the board becomes unreachable
		return nil
	})
	return decision, err
}
