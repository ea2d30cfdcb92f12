package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file hands a claimed run to the controller. runClaim calls it, keeps the claim alive meanwhile, and records the
// outcome. A claim with a run ID continues that run, and any other claim starts a new run. In both cases, the cluster
// first inherits the blocked package versions, which the clusters ahead of it have rolled back.

// startOrResume executes a claimed run and returns its outcome, which has no status if the run has not ended. notifyEvent
// is the event to notify, or "" if the run has sent its own messages.
func (w *worker) startOrResume(ctx context.Context, claim schedule.Claim) (outcome schedule.Outcome, notifyEvent string, err error) {
	outcome.Firing = claim.Firing
	w.driftReport, w.skippedByWave = nil, nil
	request := w.requestForClaim(claim)
	if w.sch.Wave != nil && !w.forced {
		ctx = incident.WithElsewhere(ctx, w.incidentsElsewhere) // lets the run notice incidents on the other clusters
	}
	start := w.trackStart(&request, claim)
	if err := w.inheritBlockedFromPredecessor(ctx); err != nil {
		return outcome, "", err
	}
	if claim.Run != "" {
		return w.resumeClaimedRun(ctx, claim, request)
	}
	return w.startNewRun(ctx, claim, request, start)
}

// startProgress is what the controller's callbacks have reported about the start of a run.
type startProgress struct {
	started    bool                // the plan was approved in time
	otherLease *engine.LockedError // set if another run took the lease while this one was planned
}

// trackStart sets the callbacks that tie a run to its claim. They fill in the result while the controller works.
func (w *worker) trackStart(request *controller.Request, claim schedule.Claim) *startProgress {
	start := &startProgress{}
	// The controller calls Starting once the plan is approved. The claim then gets the ID that a takeover would resume.
	request.Starting = func(ctx context.Context, id string) error {
		windowOver := !claim.Deadline.IsZero() && !w.controller.Now().Before(claim.Deadline)
		if claim.Run == "" && windowOver { // Request.BeginBy stops only rolling blocks
			return errWindowOver
		}
		start.started = true
		return w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) { e.Claim.Run, e.Claim.Expires = id, now.Add(schedule.ClaimTTL) })
	}
	// A superseded run does not notify its failure, because it is tried again or another controller has it.
	request.Superseded = func(ctx context.Context) bool {
		if start.otherLease != nil {
			return true
		}
		err := w.updateClaimedEntry(ctx, func(*schedule.Entry, time.Time) {}) // only tests who has the claim
		return errors.Is(err, errClaimLost)
	}
	return start
}

// startNewRun starts a run, unless it must wait for another run, for the schedule that its after block names, or for
// earlier waves. Its results are those of startOrResume.
func (w *worker) startNewRun(
	ctx context.Context, claim schedule.Claim, request controller.Request, start *startProgress,
) (outcome schedule.Outcome, notifyEvent string, err error) {
	outcome.Firing = claim.Firing
	if startedByTimer(claim) {
		if other := w.findOtherLease(ctx, claim); other != nil {
			return outcome, "", &leaseHeldError{other}
		}
		request.Locked = func(other *engine.LockedError) { start.otherLease = other }
		if claim.AfterFailure && w.refreshOutcome(ctx) == nil { // a person may have finished the failed run
			_ = w.updateClaimedEntry(ctx, func(e *schedule.Entry, _ time.Time) { request.FailedBefore = e.Claim.AfterFailure }) // Starting reports a lost claim
		}
		if w.sch.After != nil {
			w.refreshOutcomeOf(ctx, w.sch.After.Schedule)
		}
		if outcome.Reason, notifyEvent = w.checkAfterBlock(ctx); outcome.Reason != "" {
			outcome.Status = event.Skipped
			return outcome, notifyEvent, nil
		}
	}
	if err := w.prepareNewRun(ctx, claim); err != nil {
		return outcome, "", err
	}
	if err := w.inheritBlockedFromWaves(ctx); err != nil {
		return outcome, "", err
	}
	if w.skippedByWave != nil { // set by prepareNewRun
		outcome.Status, outcome.Reason = event.Skipped, w.skippedByWave.Reason
		return outcome, "", nil
	}

	if startedByTimer(claim) {
		w.ping(ctx, notify.PingStart, w.sch.Terms())
	}
	if w.sch.Drift {
		outcome, err = w.checkDrift(ctx, claim)
		return outcome, "", err
	}
	request.Tested = w.tested // the package versions that the checks above have selected
	return w.applyClaimedRun(ctx, claim, request, start)
}

// applyClaimedRun plans and applies the runbook. Its results are those of startOrResume.
func (w *worker) applyClaimedRun(
	ctx context.Context, claim schedule.Claim, request controller.Request, start *startProgress,
) (outcome schedule.Outcome, notifyEvent string, err error) {
	outcome.Firing = claim.Firing
	outcome.Run, err = w.controller.Apply(ctx, request, w.signals)
	if start.otherLease != nil {
		return outcome, "", &leaseHeldError{start.otherLease}
	}
	switch outcome.Status = w.localRunStatus(outcome.Run); {
	case errors.Is(err, errWindowOver):
		outcome.Status, outcome.Reason = schedule.Missed, err.Error()
	case outcome.Run == "" && err != nil:
		outcome.Status, outcome.Reason = event.Failed, "the run could not start: "+transport.Explain(err)
		notifyEvent = string(event.Failed)
	case !start.started && !startedByTimer(claim):
		outcome.Status, outcome.Reason = event.Skipped, "the plan was not applied"
	}
	return outcome, notifyEvent, err
}

// resumeClaimedRun resumes the unfinished run that a claim names. Its results are those of startOrResume.
func (w *worker) resumeClaimedRun(
	ctx context.Context, claim schedule.Claim, request controller.Request,
) (outcome schedule.Outcome, notifyEvent string, err error) {
	outcome.Firing = claim.Firing
	if err := w.inheritBlockedFromWaves(ctx); err != nil {
		return outcome, "", err
	}
	if startedByTimer(claim) { // only a person changes the arguments that the run began with
		request.Arguments, request.SpareArguments = nil, request.Arguments
	}
	err = w.controller.Resume(ctx, claim.Run, request, w.signals)
	if len(controller.DoubtsOf(err)) > 0 { // every further takeover would meet the same doubts
		outcome.Status = schedule.Interrupted
		outcome.Reason = "its controller stopped, and a person must choose whether to continue or to start over"
		return outcome, string(event.Failed), err
	}
	outcome.Status = w.localRunStatus(outcome.Run)
	return outcome, "", err
}

// requestForClaim builds the controller request for a claimed run.
func (w *worker) requestForClaim(claim schedule.Claim) controller.Request {
	r := w.Request(w.sch)
	if w.approved != nil && claim.Run == "" { // a person has already approved the plan of this new run
		r = *w.approved
	}
	r.BeginBy = claim.Deadline.In(w.sch.Location)
	if startedByTimer(claim) {
		r.Schedule = w.sch.Name
		r.AutoApprove = true
		r.Firing = w.messageIDPrefix(claim.Due)
		r.FailedBefore = claim.AfterFailure
		r.Claim = claim.Token
	}
	return r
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
