package scheduler

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
)

// A wave limits how many of its clusters are upgraded at once, but the clusters share no lock. So a cluster first
// announces its upgrade on its own board, and then reads all boards (a schedule.Rollout) again. If two clusters begin at
// the same time, at least one sees the other, and withdraws if the limit is exceeded.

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
