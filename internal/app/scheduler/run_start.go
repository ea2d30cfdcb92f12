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

// This file decides whether and how a claimed run begins. runClaim calls it, keeps the claim alive meanwhile, and
// records the outcome. A claim with a run ID resumes that run. Any other claim starts a new run, unless one of these
// stands in its way:
//
//  1. Another run has the cluster's lease.
//  2. The schedule must follow another one, its predecessor, which is not ready (the after block in HCL).
//  3. The cluster has to wait for others in an upgrade in waves.
//
// A run that a person starts skips the first two checks. Before any run, the cluster inherits the blocked package
// versions, which its predecessor or the waves have rolled back.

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

// startOrResume executes a claimed run. The result is valid even with an error.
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

// startNewRun makes the three checks, and then starts the run.
func (w *worker) startNewRun(
	ctx context.Context, claim schedule.Claim, request controller.Request, start *startProgress,
) (claimResult, error) {
	result := unfinishedResult(claim)
	if startedByTimer(claim) {
		// Check 1: the lease.
		if other := w.findOtherLease(ctx, claim); other != nil {
			return result, &leaseHeldError{other}
		}
		request.Locked = func(other *engine.LockedError) { start.otherLease = other } // it may still be taken during the plan

		// Check 2: the predecessor.
		w.refreshEarlierOutcomes(ctx, claim, &request)
		if whyWait, notifyEvent := w.checkAfterBlock(ctx); whyWait != "" {
			result.Status, result.Reason = event.Skipped, whyWait
			result.notifyEvent = notifyEvent
			return result, nil
		}
	}
	// Check 3: the waves. Even a cluster that has to wait inherits their blocked versions.
	if err := w.prepareNewRun(ctx, claim); err != nil {
		return result, err
	}
	if err := w.inheritBlockedVersionsFromWaves(ctx); err != nil {
		return result, err
	}
	if w.skippedByWave != nil { // set by prepareNewRun
		result.Status, result.Reason = event.Skipped, w.skippedByWave.Reason
		return result, nil
	}

	if startedByTimer(claim) {
		runbookAndArguments := w.sch.Terms()
		w.ping(ctx, notify.PingStart, runbookAndArguments) // tells the monitoring service what starts
	}
	if w.sch.Drift { // the schedule only plans, and reports the differences
		outcome, err := w.checkDrift(ctx, claim)
		return claimResult{Outcome: outcome}, err
	}
	request.Tested = w.tested // from check 2 or 3: the package versions that the predecessor or the first wave has tested
	return w.applyClaimedRun(ctx, claim, request, start)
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

// prepareNewRun closes the soak of the cluster's previous upgrade. With waves, awaitWaveStart does that once the cluster
// may start, or else sets w.skippedByWave.
func (w *worker) prepareNewRun(ctx context.Context, claim schedule.Claim) error {
	if w.obeysWaves() {
		return w.awaitWaveStart(ctx, claim)
	}
	return w.closeSoak(ctx, w.readRollout(ctx, w.members))
}
