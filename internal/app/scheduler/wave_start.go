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

// In an upgrade in waves, each cluster has its own worker, and nothing coordinates them centrally. A worker that has
// claimed its run polls the boards of all clusters (a schedule.Rollout), and Rollout.Admission says whether it may start.
// It may have to wait for running upgrades (Admission.Soon), for the end of the soak in which an earlier wave is
// watched (Admission.Until), or for a person to resolve a problem (Admission.Hold).

// waveSkip describes why the waves did not let a claimed run start.
type waveSkip struct {
	schedule.Admission
	rollout schedule.Rollout
	// reportsHold is true for the one cluster that notifies the hold.
	reportsHold bool
	// endedSoak says that the hold came while this process was waiting for a soak.
	endedSoak bool
}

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
	patience := schedule.Patience{Began: w.controller.Now(), Window: claim.Deadline, Unattended: startedByTimer(claim)}
	// Each cluster polls at a different interval, so that two clusters that collided do not collide again.
	offset := time.Duration(w.memberIndex()+1) * time.Second
	lastReason := ""
	waitedForSoak := false
	for {
		rollout := w.readRollout(ctx, w.members)
		admission, err := w.tryWaveStart(ctx, rollout, claim.Deadline, lastReason)
		if err != nil || admitsCluster(admission) {
			return err
		}
		pause := patience.Pause(admission, w.controller.Now())
		if pause == 0 { // waiting would not let the run start in time
			w.skippedByWave = w.newWaveSkip(rollout, admission, claim.Deadline)
			w.skippedByWave.endedSoak = waitedForSoak && admission.Held()
			return nil
		}
		waitedForSoak = waitedForSoak || !admission.Until.IsZero()
		if admission.Reason != lastReason {
			w.controller.View.Info(w.sch.Cluster + " is waiting: " + admission.Reason)
			lastReason = admission.Reason
		}
		if err := wait.Sleep(ctx, pause+offset); err != nil {
			return err
		}
	}
}

// admitsCluster reports whether the cluster may start now.
func admitsCluster(a schedule.Admission) bool { return a.Reason == "" }

// tryWaveStart enters the round if the cluster may start. Otherwise the result has a Reason. lastReason is from
// the previous attempt.
func (w *worker) tryWaveStart(
	ctx context.Context, rollout schedule.Rollout, windowEnd time.Time, lastReason string,
) (schedule.Admission, error) {
	own := rollout[w.memberIndex()]
	admission := rollout.Admission(own, w.selectedClusters)
	finished := !rollout.First(own) && rollout.Stage(own).Done()
	stillQueued := admission.Reason == lastReason && (admission.Soon || admission.Held())
	if finished || stillQueued { // examining costs far more than reading
		return admission, nil
	}
	// examineClusters adds incidents and health problems to rollout, which can change the admission.
	firstWave := w.examineClusters(ctx, rollout, readWrite)
	admission = rollout.Admission(own, w.selectedClusters)
	if !admitsCluster(admission) {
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
	w.tested = nil
	if !rollout.First(own) {
		w.tested = w.testedFor(ctx, own.Cluster, firstWave)
	}
	entered, err := w.enterRound(ctx, rollout, admission.Round)
	if !entered {
		admission.Reason, admission.Soon = "the upgrade of another cluster started at the same time", true
	}
	return admission, err
}

// newWaveSkip describes a wait that the worker has given up. If that blocks the round, the result
// has a hold.
func (w *worker) newWaveSkip(rollout schedule.Rollout, admission schedule.Admission, windowEnd time.Time) *waveSkip {
	own := rollout[w.memberIndex()]
	skip := &waveSkip{Admission: admission, rollout: rollout}
	if admission.Held() {
		// A cluster reports its own missing approval. Other holds may block several clusters, and the first reports them.
		skip.reportsHold = admission.Hold.Cause == schedule.Unapproved || rollout.Held().Of.Cluster == own.Cluster
		return skip
	}
	hasWindow := !windowEnd.IsZero()
	switch {
	case admission.Soon && !hasWindow: // the upgrades of other clusters take too long
		skip.Reason = "cluster " + own.Cluster + " has waited " + humanize.Span(schedule.LongestWait) + ": " + admission.Reason
	case rollout.First(own) && !rollout.Stage(own).Done(): // the whole round waits for its next scheduled run
		skip.Reason = "the time window of cluster " + own.Cluster + " ended before its upgrade could start"
	default: // an ordinary wait, such as a long soak
		return skip
	}
	skip.Hold = schedule.Hold{Cause: schedule.OutOfTime, Reason: skip.Reason, By: own.Schedule, Of: own.Schedule}
	skip.reportsHold = true
	return skip
}

// enterRound announces the run on the cluster's board, and then reads the other boards again. If two clusters begin at
// the same time, at least one sees the other, so the wave's limit needs no shared lock.
func (w *worker) enterRound(ctx context.Context, rollout schedule.Rollout, round int) (entered bool, err error) {
	announce := func(token string) error {
		return w.board.Update(ctx, func(b *schedule.Board, now time.Time) error {
			if _, err := w.claimedEntry(b); err != nil {
				return err
			}
			if w.selectedClusters != nil && b.Round(w.sch.Name).Number != round { // a person has started this round
				b.SetApproved(w.sch.Name, nil)
			}
			b.Enter(w.sch.Name, schedule.Round{Number: round, Entered: now, Token: token})
			return nil
		})
	}
	// The run will replace the baseline, so the incidents since the previous upgrade must be stored first.
	if err := w.closeSoak(ctx, rollout); err != nil {
		return false, err
	}
	if err := w.recordRoundOnFirstWave(ctx, rollout, round); err != nil {
		return false, err
	}
	if err := announce(w.claimant.Token); err != nil {
		return false, err
	}
	again := w.readRollout(ctx, w.members)
	admission := again.Admission(again[w.memberIndex()], w.selectedClusters)
	if admitsCluster(admission) && admission.Round == round {
		return true, nil
	}
	return false, announce("") // withdraw the announcement
}

// recordRoundOnFirstWave stores on the first wave's clusters that this cluster begins a round. If this cluster later
// becomes unreachable, the others know that the update may be the cause.
func (w *worker) recordRoundOnFirstWave(ctx context.Context, r schedule.Rollout, round int) error {
	for _, m := range r {
		unreadable := m.Unread != ""
		if !r.First(m) || unreadable {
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
