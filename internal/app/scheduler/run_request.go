package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file hands a claimed run to the controller. startOrResume (run_start.go) builds the request with requestForClaim and
// trackStart, and passes it to applyClaimedRun or resumeClaimedRun. These return a claimResult: the outcome for the
// board, and an event to notify if the run could not do so itself.

// requestForClaim builds the controller request for a claimed run.
func (w *worker) requestForClaim(claim schedule.Claim) controller.Request {
	r := w.Request(w.sch)
	if w.approvedRequest != nil && claim.Run == "" { // a person has already approved the plan of this new run
		r = *w.approvedRequest
	}
	r.BeginBy = claim.Deadline.In(w.sch.Location)
	if startedByTimer(claim) {
		r.Schedule = w.sch.Name
		r.AutoApprove = true
		r.Firing = w.messageIDPrefix(claim.Due) // all controllers give this run's messages the same IDs, which prevents duplicates
		r.FailedBefore = claim.AfterFailure
		r.Claim = claim.Token
	}
	return r
}

// startProgress is what the controller's callbacks have reported about the start of a run.
type startProgress struct {
	started    bool                // the plan was approved in time
	otherLease *engine.LockedError // another run took the lease during planning; set by a callback that startNewRun adds
}

// trackStart sets the request's callbacks that tie a run to its claim. The controller calls them later, during the run,
// and they share the returned startProgress with the caller.
func (w *worker) trackStart(request *controller.Request, claim schedule.Claim) *startProgress {
	start := &startProgress{}
	// The controller calls Starting once the plan is approved. The claim then gets the ID that a takeover would resume.
	request.Starting = func(ctx context.Context, id string) error {
		windowOver := !claim.Deadline.IsZero() && !w.controller.Now().Before(claim.Deadline)
		if isNewRun := claim.Run == ""; isNewRun && windowOver { // the engine checks the deadline only in rolling blocks
			return errWindowOver
		}
		start.started = true
		return w.updateClaimedEntry(ctx, func(e *schedule.Entry, now time.Time) {
			e.Claim.Run = id
			e.Claim.Expires = now.Add(schedule.ClaimTTL)
		})
	}
	// The controller asks Superseded before it notifies a failure. It stays silent if the run will be tried again, or if
	// another controller has taken it over.
	request.Superseded = func(ctx context.Context) bool {
		if start.otherLease != nil {
			return true
		}
		err := w.updateClaimedEntry(ctx, func(*schedule.Entry, time.Time) {}) // only tests who has the claim
		return errors.Is(err, errClaimLost)
	}
	return start
}

// applyClaimedRun plans and applies the runbook. The status comes from the run's journal, unless the run never started.
func (w *worker) applyClaimedRun(
	ctx context.Context, claim schedule.Claim, request controller.Request, start *startProgress,
) (result claimResult, err error) {
	result = unfinishedResult(claim)
	result.Run, err = w.controller.Apply(ctx, request, w.signals)
	if start.otherLease != nil {
		return result, &leaseHeldError{start.otherLease}
	}
	result.Status = w.localRunStatus(result.Run)
	switch {
	case errors.Is(err, errWindowOver):
		result.Status, result.Reason = schedule.Missed, err.Error()
	case result.Run == "" && err != nil:
		result.Status, result.Reason = event.Failed, "the run could not start: "+transport.Explain(err)
		result.notifyEvent = string(event.Failed)
	case !start.started && !startedByTimer(claim):
		result.Status, result.Reason = event.Skipped, "the plan was not applied"
	}
	return result, err
}

// resumeClaimedRun resumes the unfinished run that a claim names.
func (w *worker) resumeClaimedRun(ctx context.Context, claim schedule.Claim, request controller.Request) (claimResult, error) {
	result := unfinishedResult(claim)
	if err := w.inheritBlockedVersionsFromWaves(ctx); err != nil {
		return result, err
	}
	if startedByTimer(claim) {
		// Only a person may change the arguments that the run began with. As SpareArguments, the schedule's arguments only
		// supply values that the run's record cannot, such as sensitive ones.
		request.SpareArguments = request.Arguments
		request.Arguments = nil
	}
	err := w.controller.Resume(ctx, claim.Run, request, w.signals)
	if controller.QuestionOf(err) != nil { // every further takeover would meet the same doubts
		result.Status = schedule.Interrupted
		result.Reason = "its controller stopped, and a person must choose whether to continue or to start over"
		result.notifyEvent = string(event.Failed)
		return result, err
	}
	result.Status = w.localRunStatus(result.Run)
	return result, err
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
