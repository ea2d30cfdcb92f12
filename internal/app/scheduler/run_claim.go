package scheduler

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc"
)

var (
	errClaimLost  = errors.New("another controller has taken over the run")
	errWindowOver = errors.New("the schedule's window ended before the run could start")
)

// recordOutcomeTimeout bounds what is done for a scheduled run after its run, also after an interrupt.
const recordOutcomeTimeout = 5 * time.Minute

// runClaim starts or resumes the run that this process has claimed. It renews the claim meanwhile, and records the
// outcome on the board.
func (w *worker) runClaim(ctx context.Context, claim schedule.Claim) error {
	holding, release := context.WithCancel(context.WithoutCancel(ctx))
	var renewer conc.WaitGroup
	renewer.Go(func() { w.renewClaim(holding) })
	defer renewer.Wait()
	defer release()

	o, moment, failure := w.startOrResume(ctx, claim)
	w.lastRunID = o.Run
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordOutcomeTimeout)
	defer cancel()
	if locked, ok := errors.AsType[*leaseHeldError](failure); ok {
		return w.postponeForLease(ctx, claim, locked.LockedError)
	}
	handedOver := w.signals.HandingOver() && w.localRunStatus(o.Run) == ""
	if handedOver || o.Status == "" {
		release()
		renewer.Wait() // a renewal in progress would bring the claim back
	}
	if handedOver {
		w.restarting = controller.ExitCode(failure) == engine.ExitRestarting
		err := w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) {
			e.Claim.Expires, e.Claim.HandedOver, e.Claim.Restart = now, true, w.restarting
		})
		if w.restarting && claim.StartedBy != "" {
			return failure
		}
		return err
	}
	if o.Status == "" { // the claim expires, and the run gets another try
		if failure == nil {
			return nil
		}
		return errors.Join(failure, w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) {
			e.Claim.Expires, e.Claim.Failure = now, w.controller.Secrets.Redact(transport.Explain(failure))
		}))
	}
	if o.Succeeded() && !w.sch.Drift {
		o.Versions = w.beginSoak(ctx, o.Run)
		defer w.wakeMonitor()
	}
	o.Reason = w.controller.Secrets.Redact(o.Reason)
	report := moment != "" && claim.StartedBy == ""
	err := w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		e, err := w.claimedEntry(b)
		if err != nil {
			return err
		}
		o.Ended = now
		if w.skippedByWave != nil {
			news := e.SettleSkip(o) && !hasMessage(b, soakAlertID(w.skippedByWave.Hold))
			unattended := claim.StartedBy == "" || w.skippedByWave.endedSoak
			if news && w.skippedByWave.reportsHold && unattended {
				post(w.heldMessage(o))
			}
		} else {
			e.Settle(o)
			if report {
				post(w.outcomeMessage(o, moment))
			}
		}
		if w.driftReport != nil {
			w.storeDrift(b, o.Due, now, post)
		}
		return nil
	})
	if report && err != nil && !errors.Is(err, errClaimLost) {
		w.postLocally(w.outcomeMessage(o, moment))
	}
	if w.skippedByWave != nil && w.skippedByWave.endedSoak {
		w.outbox.Flush(ctx)
	}
	return cmp.Or(failure, err)
}

// requestForClaim builds the controller request for a claimed run.
func (w *worker) requestForClaim(claim schedule.Claim) controller.Request {
	r := w.Request(w.sch)
	if w.approved != nil && claim.Run == "" {
		r = *w.approved
	}
	r.BeginBy = claim.Deadline.In(w.sch.Location)
	if claim.StartedBy == "" {
		r.Schedule, r.AutoApprove, r.Firing, r.FailedBefore = w.sch.Name, true, w.messageIDPrefix(claim.Due), claim.AfterFailure
		r.Claim = claim.Token
	}
	return r
}

// startOrResume executes a claimed run and returns its outcome, which has no status if the run has not ended. moment
// is the event to notify, or "" if the run has sent its own messages.
func (w *worker) startOrResume(ctx context.Context, claim schedule.Claim) (o schedule.Outcome, moment string, err error) {
	o.Firing, w.driftReport, w.skippedByWave = claim.Firing, nil, nil
	r := w.requestForClaim(claim)
	if w.sch.Wave != nil && !w.forced {
		ctx = incident.WithElsewhere(ctx, w.incidentsElsewhere)
	}
	started := false
	r.Starting = func(ctx context.Context, id string) error {
		if claim.Run == "" && !claim.Deadline.IsZero() && !w.controller.Now().Before(claim.Deadline) { // BeginBy holds back only rolling blocks
			return errWindowOver
		}
		started = true
		return w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) { e.Claim.Run, e.Claim.Expires = id, now.Add(schedule.ClaimTTL) })
	}
	var locked *engine.LockedError // another run took the lease while this one was planned
	r.Superseded = func(ctx context.Context) bool {
		return locked != nil || errors.Is(w.updateClaimedEntry(ctx, func(*schedule.Entry, time.Time) {}), errClaimLost)
	}
	if err := w.inheritAfter(ctx); err != nil {
		return o, "", err
	}
	if claim.Run != "" {
		if err := w.inheritInWaves(ctx); err != nil {
			return o, "", err
		}
		if claim.StartedBy == "" { // only a person changes the arguments that the run began with
			r.Arguments, r.SpareArguments = nil, r.Arguments
		}
		err = w.controller.Resume(ctx, claim.Run, r, w.signals)
		if len(controller.DoubtsOf(err)) > 0 { // every further takeover would meet the same doubts
			o.Status = schedule.Interrupted
			o.Reason = "its controller stopped, and a person must choose whether to continue or to start over"
			return o, string(event.Failed), err
		}
		o.Status = w.localRunStatus(o.Run)
		return o, "", err
	}
	if claim.StartedBy == "" {
		if other := w.findOtherLease(ctx, claim); other != nil {
			return o, "", &leaseHeldError{other}
		}
		r.Locked = func(other *engine.LockedError) { locked = other }
		if claim.AfterFailure && w.refreshOutcome(ctx) == nil {
			_ = w.updateClaimedEntry(ctx, func(e *schedule.Entry, _ time.Time) { r.FailedBefore = e.Claim.AfterFailure }) // Starting reports a lost claim
		}
		if w.sch.After != nil {
			w.refreshOutcomeOf(ctx, w.sch.After.Schedule)
		}
		if o.Reason, moment = w.checkAfterBlock(ctx); o.Reason != "" {
			o.Status = event.Skipped
			return o, moment, nil
		}
	}
	if err := w.prepareNewRun(ctx, claim); err != nil {
		return o, "", err
	}
	if err := w.inheritInWaves(ctx); err != nil {
		return o, "", err
	}
	if w.skippedByWave != nil {
		o.Status, o.Reason = event.Skipped, w.skippedByWave.Reason
		return o, "", nil
	}
	if claim.StartedBy == "" {
		w.ping(ctx, notify.PingStart, w.sch.Terms())
	}
	if w.sch.Drift {
		o, err = w.checkDrift(ctx, claim)
		return o, "", err
	}
	r.Tested = w.tested
	o.Run, err = w.controller.Apply(ctx, r, w.signals)
	if locked != nil {
		return o, "", &leaseHeldError{locked}
	}
	switch o.Status = w.localRunStatus(o.Run); {
	case errors.Is(err, errWindowOver):
		o.Status, o.Reason = schedule.Missed, err.Error()
	case o.Run == "" && err != nil:
		o.Status, o.Reason, moment = event.Failed, "the run could not start: "+transport.Explain(err), string(event.Failed)
	case !started && claim.StartedBy != "":
		o.Status, o.Reason = event.Skipped, "the plan was not applied"
	}
	return o, moment, err
}

// prepareNewRun waits until the waves let the cluster start, and closes the soak of its previous upgrade.
func (w *worker) prepareNewRun(ctx context.Context, claim schedule.Claim) error {
	if w.sch.Wave != nil && !w.forced {
		return w.awaitWaveStart(ctx, claim)
	}
	return w.closeSoak(ctx, w.readRollout(ctx, w.members))
}

// localRunStatus is how a run of this machine ended; "" if it has not, or that cannot be read.
func (w *worker) localRunStatus(id string) event.Status {
	runs, err := w.controller.Store()
	if err != nil || id == "" {
		return ""
	}
	record, err := runs.Load(id)
	if err != nil || record.State != journal.Over {
		return ""
	}
	return record.History.Status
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

// updateClaimedEntry changes the schedule's entry if this process still holds its claim.
func (w *worker) updateClaimedEntry(ctx context.Context, change func(e *schedule.Entry, now time.Time)) error {
	return w.board.update(ctx, func(b *schedule.Board, now time.Time) error {
		e, err := w.claimedEntry(b)
		if err == nil {
			change(e, now)
		}
		return err
	})
}

// claimedEntry returns the schedule's entry, or errClaimLost if this process no longer holds the claim.
func (w *worker) claimedEntry(b *schedule.Board) (*schedule.Entry, error) {
	e := b.Entry(w.sch.Name)
	if e.Claim == nil || e.Claim.Token != w.claimant.Token {
		return nil, errClaimLost
	}
	return e, nil
}
