package scheduler

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// handleDueRun handles the scheduled run of one due time. All controllers do this at about the same time, and
// Schedule.Decide tells each from the shared board what to do. handleDueRun carries out these decisions until the run
// has an outcome (Done) or must wait for a later tick. A zero due time starts nothing, and only takes over an
// abandoned run.
func (w *worker) handleDueRun(ctx context.Context, due time.Time) (schedule.Decision, error) {
	done, later := schedule.Decision{Action: schedule.Done}, schedule.Decision{Action: schedule.Wait}
	holderCouldRenew := false // the claim's holder has had a chance to renew it while the board could be read
	for began := w.controller.Now(); ; {
		decision, err := w.decideOnBoard(ctx, due)
		if err != nil {
			action, err := w.handleUnreachableBoard(ctx, due, err)
			if err != nil {
				return schedule.Decision{Action: action}, err
			}
			holderCouldRenew = false
			continue
		}
		w.failingSince = time.Time{}
		pause := pollInterval
		switch decision.Action {
		case schedule.Ask: // an approval was requested
			w.outbox.ReportUnreadable() // the only recipient may be a notify block whose secret cannot be read
			return decision, nil
		case schedule.Done, schedule.Wait:
			return decision, nil
		case schedule.Drop: // the run is recorded as skipped or missed
			return done, nil
		case schedule.Start: // this process has the claim
			w.outbox.ReportUnreadable()
			return later, w.runClaim(ctx, decision.Claim) // the next tick reads on the board whether the run has an outcome
		case schedule.Recover: // another process's claim has expired
			if !holderCouldRenew && !decision.Claim.HandedOver { // it may have expired only because its host was restarted, or quorum was lost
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
		case schedule.Watch: // another process's claim may expire soon
		}
		holderCouldRenew = true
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
		w.needsSweep = len(w.removedClaims(b)) > 0
		entry := b.Entry(w.sch.Name)
		definitionsDiffer := !due.IsZero() && w.sch.Observe(entry, due, now, w.claimant.Controller)
		if definitionsDiffer { // another controller has other files
			post(w.conflictMessage(due, *entry.Conflict))
		}
		w.loadSettings(ctx, entry)
		decision = w.sch.Decide(b, due, now, w.claimant)
		driftCheckYielded := w.sch.Drift && decision.Outcome.Status == schedule.LeftOut // to a run, which is normal
		if decision.Action == schedule.Ask {
			w.requestApproval(entry, decision.Changed, post)
		} else if decision.Action == schedule.Drop && !driftCheckYielded {
			post(w.outcomeMessage(decision.Outcome, ""))
		}
		w.claimed = b.Busy(now) != ""
		return nil
	})
	return decision, err
}

// handleUnreachableBoard reports a run that may be missed because the board cannot be reached. A nil error means that
// the caller should try again now. Otherwise the action is Wait if a later tick should try, and Done if it is too late.
func (w *worker) handleUnreachableBoard(ctx context.Context, due time.Time, cause error) (schedule.Action, error) {
	now := w.controller.Now()
	if w.failingSince.IsZero() || w.failingSince.After(now) {
		w.failingSince = now
	}
	if ctx.Err() != nil || due.IsZero() {
		return schedule.Wait, cause
	}
	windowOpen := !w.sch.TooLate(due, now) && now.Before(w.sch.LatestStart(due))
	if windowOpen {
		unreachableFor := min(now.Sub(due), now.Sub(w.failingSince))
		if !w.claimed && unreachableFor >= pollLimit { // a run that was seen may be rebooting the only node
			w.reportUnknown(due, cause)
		}
		return schedule.Wait, cause
	}
	if now.Sub(w.failingSince) < pollLimit { // this machine may have just started
		return schedule.Wait, wait.Sleep(ctx, schedule.RenewEvery)
	}
	w.reportUnknown(due, cause)
	if !w.sch.TooLate(due, now) { // the run is caught up when the cluster is back
		return schedule.Wait, cause
	}
	return schedule.Done, cause
}
