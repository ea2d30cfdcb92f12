package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// In an upgrade in waves, each cluster has its own worker, and nothing coordinates them centrally. A worker that has
// claimed its run polls the boards of all clusters (a schedule.Rollout), and Rollout.Admission says whether it may start.
// It may have to wait for running upgrades (Admission.WaitsForRuns), for the end of the soak in which an earlier wave is
// watched (Admission.SoakEnd), or for a person to resolve a problem (Admission.Hold).

// memberIndex returns the index of the worker's cluster in a rollout.
func (w *worker) memberIndex() int {
	return slices.IndexFunc(w.members, func(o schedule.Schedule) bool { return o.Name == w.sch.Name })
}

// awaitWaveStart waits until the waves let the cluster start, and enters the round. If the run cannot start in time,
// it sets w.skippedByWave.
func (w *worker) awaitWaveStart(ctx context.Context, claim schedule.Claim) error {
	if claim.ApprovedBy != "" {
		if err := w.saveApproval(ctx); err != nil {
			return err
		}
	}
	waitPolicy := schedule.WaitPolicy{Began: w.controller.Now(), Window: claim.Deadline, Unattended: startedByTimer(claim)}
	// Each cluster polls at a different interval, so that two clusters that collided do not collide again.
	offset := time.Duration(w.memberIndex()+1) * time.Second
	lastReason := ""
	waitedForSoak := false
	for {
		rollout := w.readRollout(ctx, w.members)
		admission, err := w.tryWaveStart(ctx, rollout, claim.Deadline, lastReason)
		if err != nil || admission.Admitted() {
			return err
		}
		pause := waitPolicy.Pause(admission, w.controller.Now())
		if pause == 0 { // waiting would not let the run start in time
			w.skippedByWave = w.newWaveSkip(rollout, admission, claim.Deadline)
			// Nobody watches a manual command that waits for a soak, so this flag makes it send a notification about the hold.
			w.skippedByWave.heldDuringSoakWait = waitedForSoak && admission.Held()
			return nil
		}
		waitedForSoak = waitedForSoak || !admission.SoakEnd.IsZero()
		if admission.Reason != lastReason {
			w.controller.View.Info(w.sch.Cluster + " is waiting: " + admission.Reason)
			lastReason = admission.Reason
		}
		if err := wait.Sleep(ctx, pause+offset); err != nil {
			return err
		}
	}
}

// tryWaveStart enters the round if nothing objects. Otherwise the result's Reason has the first objection. It checks
// the boards, the clusters' health, the time window, the approval, and last whether another cluster starts at the same
// moment. lastReason is the objection of the previous try.
func (w *worker) tryWaveStart(
	ctx context.Context, rollout schedule.Rollout, windowEnd time.Time, lastReason string,
) (schedule.Admission, error) {
	own := rollout[w.memberIndex()]
	admission := rollout.Admission(own, w.selectedClusters)
	// examineClusters costs far more than reading the boards. The next two returns avoid it when the boards already forbid the start.
	if !rollout.InFirstWave(own) && rollout.Stage(own).Done() { // already upgraded; only the first wave can begin a new round
		return admission, nil
	}
	waitsForRunsOrPerson := admission.WaitsForRuns || admission.Held()
	if waitsForRunsOrPerson && admission.Reason == lastReason { // the clusters were examined when this reason first appeared
		return admission, nil
	}
	// examineClusters adds incidents and health problems to rollout, which can change the admission.
	firstWavePackages := w.examineClusters(ctx, rollout, readWrite)
	admission = rollout.Admission(own, w.selectedClusters)
	if !admission.Admitted() {
		return admission, nil
	}
	if !windowEnd.IsZero() && !w.controller.Now().Before(windowEnd) {
		admission.Reason = "the time window ended before the upgrade could start"
		return admission, nil
	}
	admission.Hold = w.checkApproval(ctx, rollout)
	if admission.Held() {
		admission.Reason = admission.Hold.Reason
		return admission, nil
	}

	// The first wave installs the newest packages, and later waves install the versions that it has tested.
	w.tested = nil
	if !rollout.InFirstWave(own) {
		w.tested = w.testedFor(ctx, own.Cluster, firstWavePackages)
	}
	entered, err := w.enterRound(ctx, rollout, admission.Round)
	if !entered {
		admission.Reason, admission.WaitsForRuns = "the upgrade of another cluster started at the same time", true
	}
	return admission, err
}
