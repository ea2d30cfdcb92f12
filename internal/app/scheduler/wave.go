package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// Each cluster of an upgrade in waves has its own worker, and nothing coordinates them centrally. A worker that has claimed its
// run polls the boards of all clusters, until Rollout.Admission lets it start.
//
// A wave limits how many of its clusters are upgraded at once, but the clusters share no lock. So a cluster first
// announces its upgrade on its own board, and then reads all boards (a schedule.Rollout) again. If two clusters begin at
// the same time, at least one sees the other, and withdraws if the limit is exceeded.
//
// In an upgrade in waves, a cluster's run is skipped if it cannot start in time. That is normal during a long soak, and
// the next scheduled run tries again. In three cases, newWaveSkip gives the skip a hold, which asks a person to act:
//
//  1. a problem, such as an incident or a missing approval, has already put the cluster on hold;
//  2. the schedule has no time window, and the upgrades of other clusters have outlasted the longest wait; or
//  3. a cluster of the first wave has missed its window, which delays all waves.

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

// enterRound announces the cluster's upgrade. It reports false if it had to withdraw, and the caller then tries again.
func (w *worker) enterRound(ctx context.Context, rollout schedule.Rollout, round int) (entered bool, err error) {
	// The run will replace the baseline, so the incidents since the previous upgrade must be stored first.
	if err := w.closeSoak(ctx, rollout); err != nil {
		return false, err
	}
	if err := w.recordRoundOnFirstWave(ctx, rollout, round); err != nil {
		return false, err
	}
	if err := w.announceRound(ctx, round, w.claimant.Token); err != nil {
		return false, err
	}
	again := w.readRollout(ctx, w.members)
	admission := again.Admission(again[w.memberIndex()], w.selectedClusters)
	if admission.Admitted() && admission.Round == round {
		return true, nil
	}
	const withdrawn = ""
	return false, w.announceRound(ctx, round, withdrawn)
}

// announceRound writes to the cluster's board that the process with this token upgrades the cluster in a round. It
// fails if the worker has lost its claim.
func (w *worker) announceRound(ctx context.Context, round int, token string) error {
	return w.board.Update(ctx, func(b *schedule.Board, now time.Time) error {
		if _, err := w.claimedEntry(b); err != nil {
			return err
		}
		startedByPerson := w.selectedClusters != nil
		if startedByPerson && b.Round(w.sch.Name).Number != round {
			b.SetApproved(w.sch.Name, nil) // the stored approval belongs to an earlier round
		}
		b.Enter(w.sch.Name, schedule.Round{Number: round, Entered: now, Token: token})
		return nil
	})
}

// recordRoundOnFirstWave stores on the first wave's clusters that this cluster begins a round. If this cluster later
// becomes unreachable, the others know that the update may be the cause.
func (w *worker) recordRoundOnFirstWave(ctx context.Context, r schedule.Rollout, round int) error {
	for _, m := range r {
		if !r.InFirstWave(m) || m.ReadError != "" {
			continue
		}
		first := w.newWorker(m.Schedule, nil)
		err := first.soakStore().Update(ctx, func(record *soak.Record) {
			if record.Began == nil {
				record.Began = map[string]int{}
			}
			record.Began[w.sch.Cluster] = round
		})
		first.board.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// waveSkip describes why the waves did not let a claimed run start.
type waveSkip struct {
	schedule.Admission
	rollout schedule.Rollout
	// reportsHold is true for the one cluster that notifies the hold.
	reportsHold bool
	// heldDuringSoakWait says that the hold came while this process was waiting for a soak.
	heldDuringSoakWait bool
}

// newWaveSkip describes a wait that the worker has given up. admission says what it waited for, and rollout has the
// state of all clusters.
func (w *worker) newWaveSkip(rollout schedule.Rollout, admission schedule.Admission, windowEnd time.Time) *waveSkip {
	own := rollout[w.memberIndex()]
	skip := &waveSkip{Admission: admission, rollout: rollout}
	if admission.Held() {
		// A cluster reports its own missing approval. Other holds may block several clusters, and the first reports them.
		skip.reportsHold = admission.Hold.Cause == schedule.Unapproved || rollout.Held().Blocked.Cluster == own.Cluster
		return skip
	}
	hasWindow := !windowEnd.IsZero()
	firstWaveNotUpgraded := rollout.InFirstWave(own) && !rollout.Stage(own).Done()
	switch {
	case admission.WaitsForRuns && !hasWindow:
		skip.Reason = "cluster " + own.Cluster + " has waited " + humanize.Span(schedule.LongestWait) + ": " + admission.Reason
	case firstWaveNotUpgraded:
		skip.Reason = "the time window of cluster " + own.Cluster + " ended before its upgrade could start"
	default: // an ordinary wait, such as a long soak
		return skip
	}
	skip.Hold = schedule.Hold{Cause: schedule.OutOfTime, Reason: skip.Reason, Blocker: own.Schedule, Blocked: own.Schedule}
	skip.reportsHold = true
	return skip
}
