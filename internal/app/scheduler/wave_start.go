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
// It may have to wait for running upgrades (Turn.Soon), for the end of the soak in which an earlier wave is watched
// (Turn.Until), or for a person to resolve a problem (Turn.Hold).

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
		turn, err := w.tryWaveStart(ctx, rollout, claim.Deadline, lastReason)
		if err != nil || turn.Reason == "" {
			return err
		}
		pause := patience.Pause(turn, w.controller.Now())
		if pause == 0 { // give up waiting
			w.skippedByWave = w.newWaveSkip(rollout, turn, claim.Deadline)
			w.skippedByWave.endedSoak = waitedForSoak && turn.Held()
			return nil
		}
		waitedForSoak = waitedForSoak || !turn.Until.IsZero()
		if turn.Reason != lastReason {
			w.controller.View.Info(w.sch.Cluster + " is waiting: " + turn.Reason)
			lastReason = turn.Reason
		}
		if err := wait.Sleep(ctx, pause+offset); err != nil {
			return err
		}
	}
}

// tryWaveStart enters the round if the cluster may start. Otherwise the result has a Reason. lastReason is from
// the previous attempt.
func (w *worker) tryWaveStart(
	ctx context.Context, rollout schedule.Rollout, windowEnd time.Time, lastReason string,
) (schedule.Admission, error) {
	own := rollout[w.memberIndex()]
	turn := rollout.Admission(own, w.selectedClusters)
	finished := !rollout.First(own) && rollout.Stage(own).Done()
	stillQueued := turn.Reason == lastReason && (turn.Soon || turn.Held())
	if finished || stillQueued { // examining costs far more than reading
		return turn, nil
	}
	firstWave := w.examineClusters(ctx, rollout, readWrite)
	turn = rollout.Admission(own, w.selectedClusters)
	if turn.Reason != "" {
		return turn, nil
	}
	if !windowEnd.IsZero() && !w.controller.Now().Before(windowEnd) {
		turn.Reason = "the time window ended before the upgrade could start"
		return turn, nil
	}
	turn.Hold = w.checkApproval(ctx, rollout)
	if turn.Held() {
		turn.Reason = turn.Hold.Reason
		return turn, nil
	}
	w.tested = nil
	if !rollout.First(own) {
		w.tested = w.testedFor(ctx, own.Cluster, firstWave)
	}
	entered, err := w.enterRound(ctx, rollout, turn.Round)
	if !entered {
		turn.Reason, turn.Soon = "the upgrade of another cluster started at the same time", true
	}
	return turn, err
}

// newWaveSkip describes a wait that the worker has given up. If that blocks the round, the result
// has a hold.
func (w *worker) newWaveSkip(rollout schedule.Rollout, turn schedule.Admission, windowEnd time.Time) *waveSkip {
	own := rollout[w.memberIndex()]
	switch {
	case turn.Hold.Cause == schedule.Unapproved:
		return &waveSkip{Admission: turn, rollout: rollout, reportsHold: true}
	case turn.Held():
		return &waveSkip{Admission: turn, rollout: rollout, reportsHold: rollout.Held().Of.Cluster == own.Cluster}
	case turn.Soon && windowEnd.IsZero():
		turn.Reason = "cluster " + own.Cluster + " has waited " + humanize.Span(schedule.LongestWait) + ": " + turn.Reason
	case rollout.First(own) && !rollout.Stage(own).Done(): // the whole round waits for its next scheduled run
		turn.Reason = "the time window of cluster " + own.Cluster + " ended before its upgrade could start"
	default:
		return &waveSkip{Admission: turn, rollout: rollout}
	}
	turn.Hold = schedule.Hold{Cause: schedule.OutOfTime, Reason: turn.Reason, By: own.Schedule, Of: own.Schedule}
	return &waveSkip{Admission: turn, rollout: rollout, reportsHold: true}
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
	if turn := again.Admission(again[w.memberIndex()], w.selectedClusters); turn.Reason == "" && turn.Round == round {
		return true, nil
	}
	return false, announce("") // withdraw the announcement
}

// recordRoundOnFirstWave stores on the first wave's clusters that this cluster begins a round. If this cluster later
// becomes unreachable, the others know that the update may be the cause.
func (w *worker) recordRoundOnFirstWave(ctx context.Context, r schedule.Rollout, round int) error {
	for _, m := range r {
		if !r.First(m) || m.Unread != "" {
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
