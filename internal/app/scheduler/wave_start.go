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

// waveSkip describes why the waves did not let a claimed run start.
type waveSkip struct {
	schedule.Turn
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
	patience := schedule.Patience{Began: w.controller.Now(), Window: claim.Deadline, Unattended: claim.StartedBy == ""}
	// Each cluster polls at a different interval, so that two clusters that collided do not collide again.
	offset := time.Duration(w.memberIndex()+1) * time.Second
	shown := ""
	soaking := false
	for {
		r := w.readRollout(ctx, w.members)
		turn, err := w.tryWaveStart(ctx, r, claim.Deadline, shown)
		if err != nil || turn.Reason == "" {
			return err
		}
		pause := patience.Pause(turn, w.controller.Now())
		if pause == 0 {
			w.skippedByWave = w.newWaveSkip(r, turn, claim.Deadline)
			w.skippedByWave.endedSoak = soaking && turn.Held()
			return nil
		}
		soaking = soaking || !turn.Until.IsZero()
		if turn.Reason != shown {
			w.controller.View.Info(w.sch.Cluster + " is waiting: " + turn.Reason)
			shown = turn.Reason
		}
		if err := wait.Sleep(ctx, pause+offset); err != nil {
			return err
		}
	}
}

// tryWaveStart enters the round if the cluster may start. Otherwise the result has a Reason. known is the reason from
// the previous attempt.
func (w *worker) tryWaveStart(
	ctx context.Context, r schedule.Rollout, window time.Time, known string,
) (schedule.Turn, error) {
	me := r[w.memberIndex()]
	turn := r.Turn(me, w.selectedClusters)
	finished := !r.First(me) && r.Stage(me).Done()
	stillQueued := turn.Reason == known && (turn.Soon || turn.Held())
	if finished || stillQueued { // examining costs far more than reading
		return turn, nil
	}
	leaders := w.examineClusters(ctx, r, true)
	turn = r.Turn(me, w.selectedClusters)
	if turn.Reason != "" {
		return turn, nil
	}
	if !window.IsZero() && !w.controller.Now().Before(window) {
		turn.Reason = "the time window ended before the upgrade could start"
		return turn, nil
	}
	turn.Hold = w.checkApproval(ctx, r)
	if turn.Held() {
		turn.Reason = turn.Hold.Reason
		return turn, nil
	}
	w.tested = nil
	if !r.First(me) {
		w.tested = w.testedFor(ctx, me.Cluster, leaders)
	}
	entered, err := w.enterRound(ctx, r, turn.Round)
	if !entered {
		turn.Reason, turn.Soon = "the upgrade of another cluster started at the same time", true
	}
	return turn, err
}

// newWaveSkip describes a wait that was given up. If that blocks the round, the result has a hold.
func (w *worker) newWaveSkip(r schedule.Rollout, turn schedule.Turn, window time.Time) *waveSkip {
	me := r[w.memberIndex()]
	switch {
	case turn.Hold.Cause == schedule.Unapproved:
		return &waveSkip{Turn: turn, rollout: r, reportsHold: true}
	case turn.Held():
		return &waveSkip{Turn: turn, rollout: r, reportsHold: r.Held().Of.Cluster == me.Cluster}
	case turn.Soon && window.IsZero():
		turn.Reason = "cluster " + me.Cluster + " has waited " + humanize.Span(schedule.LongestWait) + ": " + turn.Reason
	case r.First(me) && !r.Stage(me).Done(): // the whole round waits for its next scheduled run
		turn.Reason = "the time window of cluster " + me.Cluster + " ended before its upgrade could start"
	default:
		return &waveSkip{Turn: turn, rollout: r}
	}
	turn.Hold = schedule.Hold{Cause: schedule.OutOfTime, Reason: turn.Reason, By: me.Schedule, Of: me.Schedule}
	return &waveSkip{Turn: turn, rollout: r, reportsHold: true}
}

// enterRound announces the run on the cluster's board, and then reads the other boards again. If two clusters begin at
// the same time, at least one sees the other, so the wave's limit needs no shared lock.
func (w *worker) enterRound(ctx context.Context, r schedule.Rollout, round int) (entered bool, err error) {
	announce := func(token string) error {
		return w.board.update(ctx, func(b *schedule.Board, now time.Time) error {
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
	if err := w.closeSoak(ctx, r); err != nil {
		return false, err
	}
	if err := w.recordRoundOnFirstWave(ctx, r, round); err != nil {
		return false, err
	}
	if err := announce(w.claimant.Token); err != nil {
		return false, err
	}
	again := w.readRollout(ctx, w.members)
	if turn := again.Turn(again[w.memberIndex()], w.selectedClusters); turn.Reason == "" && turn.Round == round {
		return true, nil
	}
	return false, announce("")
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
		first.board.close()
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitOtherClaim waits while another process has the claim on the cluster's upgrade. The claim of a dead process
// expires.
func (w *worker) awaitOtherClaim(ctx context.Context) (schedule.Member, error) {
	deadline := w.controller.Now().Add(schedule.LongestWait)
	m := w.readMember(ctx)
	if m.Claim.Live(m.Now) {
		w.controller.View.Info("waiting for " + m.Claim.Controller + ", which is working on this cluster or has just stopped; " +
			"at most until " + w.sch.Stamp(deadline))
	}
	for m.Claim.Live(m.Now) {
		if !w.controller.Now().Before(deadline) {
			return m, refused("%s is still working on this cluster after %s\nSee: %s",
				m.Claim.Controller, humanize.Span(schedule.LongestWait), w.command("runs"))
		}
		if err := wait.Sleep(ctx, pollInterval); err != nil {
			return m, err
		}
		m = w.readMember(ctx)
	}
	return m, nil
}
