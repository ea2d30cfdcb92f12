package scheduler

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// A worker has claimed a due run on the board, for example tonight's upgrade of the production cluster. This file starts that
// run, unless one of three things stands in its way:
//
//  1. Another run has the cluster's lease.
//  2. The schedule must follow another one, such as the upgrade of a test cluster, and that predecessor is not ready.
//  3. The cluster has to wait for others in an upgrade in waves.
//
// The clusters that went first also pass on two kinds of package versions: those that they have tested, and those that are
// blocked because they were rolled back. The caller, runClaim, keeps the claim alive and records the outcome.

// claimResult is what has become of a claimed run. Its Status is empty if the run has not ended.
type claimResult struct {
	schedule.Outcome
	// notifyEvent is the event that the scheduler must notify. It is usually "", because a run sends its own messages.
	notifyEvent string
}

// unfinishedResult identifies the claim's run, and has no status yet.
func unfinishedResult(claim schedule.Claim) claimResult {
	return claimResult{Outcome: schedule.Outcome{Firing: claim.Firing}}
}

func skippedClaimResult(claim schedule.Claim, reason, notifyEvent string) claimResult {
	result := unfinishedResult(claim)
	result.Status, result.Reason = event.Skipped, reason
	result.notifyEvent = notifyEvent
	return result
}

// startOrResume starts a new run, or resumes the run whose ID the claim already has. The result is valid even with an error.
func (w *worker) startOrResume(ctx context.Context, claim schedule.Claim) (claimResult, error) {
	w.driftReport, w.skippedByWave = nil, nil // left by the worker's previous run
	request := w.requestForClaim(claim)
	if w.obeysWaves() {
		ctx = incident.WithElsewhere(ctx, w.incidentsElsewhere) // lets the run notice incidents on the other clusters
	}
	start := w.trackStart(&request, claim) // the controller's callbacks record in start whether the run has begun
	if err := w.inheritBlockedVersionsFromPredecessor(ctx); err != nil {
		return unfinishedResult(claim), err
	}
	if claim.Run != "" {
		return w.resumeClaimedRun(ctx, claim, request)
	}
	return w.startNewRun(ctx, claim, request, start)
}

// obeysWaves reports whether the cluster belongs to a wave, and --force is not set.
func (w *worker) obeysWaves() bool { return w.sch.Wave != nil && !w.forced }

// startNewRun makes the three checks, and then starts the run. A run that a person starts gets only the third check here.
func (w *worker) startNewRun(
	ctx context.Context, claim schedule.Claim, request controller.Request, start *startProgress,
) (claimResult, error) {
	if startedByTimer(claim) {
		// Check 1: the lease.
		if other := w.findOtherLease(ctx, claim); other != nil {
			return unfinishedResult(claim), &leaseHeldError{other}
		}
		request.Locked = func(other *engine.LockedError) { start.otherLease = other } // it may still be taken during the plan

		// Check 2: the predecessor, which the schedule's after block names.
		w.refreshEarlierOutcomes(ctx, claim, &request)
		if whyWait, notifyEvent := w.checkAfterBlock(ctx); whyWait != "" {
			return skippedClaimResult(claim, whyWait, notifyEvent), nil
		}
	}
	// Check 3: the waves.
	if err := w.awaitWavesAndCloseSoak(ctx, claim); err != nil {
		return unfinishedResult(claim), err
	}
	if err := w.inheritBlockedVersionsFromWaves(ctx); err != nil { // even if the run is skipped
		return unfinishedResult(claim), err
	}
	if w.skippedByWave != nil {
		return skippedClaimResult(claim, w.skippedByWave.Reason, ""), nil
	}
	return w.startAdmittedRun(ctx, claim, request, start)
}

// refreshEarlierOutcomes corrects the boards if a person has finished a failed run of this schedule or its predecessor.
// It also updates request.FailedBefore, which says that this schedule's previous run has failed.
func (w *worker) refreshEarlierOutcomes(ctx context.Context, claim schedule.Claim, request *controller.Request) {
	if claim.AfterFailure {
		if err := w.refreshOutcome(ctx); err == nil {
			// updateClaimedEntry is used only to read our own, corrected claim. A lost claim is reported when the run starts.
			_ = w.updateClaimedEntry(ctx, func(e *schedule.Entry, _ time.Time) { request.FailedBefore = e.Claim.AfterFailure })
		}
	}
	if w.sch.After != nil {
		w.refreshOutcomeOf(ctx, w.sch.After.Schedule)
	}
}

// awaitWavesAndCloseSoak waits until the waves, if there are any, let the cluster start. It then ends the soak of the cluster's
// previous upgrade. If the cluster cannot start in time, it sets w.skippedByWave instead.
func (w *worker) awaitWavesAndCloseSoak(ctx context.Context, claim schedule.Claim) error {
	if w.obeysWaves() {
		return w.awaitWaveStart(ctx, claim) // closes the soak too
	}
	return w.closeSoak(ctx, w.readRollout(ctx, w.members))
}

// startAdmittedRun runs the schedule's runbook once the checks have passed.
func (w *worker) startAdmittedRun(
	ctx context.Context, claim schedule.Claim, request controller.Request, start *startProgress,
) (claimResult, error) {
	if startedByTimer(claim) {
		runbookAndArguments := w.sch.Terms()
		w.ping(ctx, notify.PingStart, runbookAndArguments) // tells the monitoring service what starts
	}
	if w.sch.Drift { // the schedule only plans, and reports the differences
		outcome, err := w.checkDrift(ctx, claim)
		return claimResult{Outcome: outcome}, err
	}
	request.Tested = w.tested // check 2 or 3 has stored the tested versions there
	return w.applyClaimedRun(ctx, claim, request, start)
}
