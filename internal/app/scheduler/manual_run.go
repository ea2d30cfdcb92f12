package scheduler

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// Run implements `pxrun schedule run`: it runs a schedule now, with a time window that begins now. Like a timer, it
// takes the claim on the board, so that no scheduled run starts meanwhile. Unless force is set, it refuses during a
// blackout or a pause, and while the schedule must wait for another schedule (its after block) or an earlier wave.
func (s *Scheduler) Run(ctx context.Context, name string, force bool, signals *controller.Interrupts) error {
	sch, err := s.findSchedule(name)
	if err != nil {
		return err
	}
	isDriftCheck := sch.Drift // it only plans, and reports the differences
	if !s.siteRequest.AutoApprove && s.controller.Prompter == nil && !isDriftCheck {
		return controller.Invalid("no terminal to ask for approval.\nUse --auto-approve")
	}
	w := s.newWorker(sch, signals)
	defer w.board.Close()
	w.forced, w.selectedClusters = force, []string{sch.Cluster}
	refuseStart := func(reason string) error {
		return refused("schedule %s may not start: %s\nOverride: --force", name, reason)
	}
	if !force {
		if reason := w.whyPredecessorBlocks(ctx); reason != "" {
			return refuseStart(reason)
		}
	}
	var claim schedule.Claim
	err = w.board.Update(ctx, func(b *schedule.Board, now time.Time) error {
		entry := b.Entry(name)
		if other := b.Busy(now); other != "" {
			return refused("schedule %s is running on the cluster\nSee: %s", other, s.command("schedule list"))
		}
		if reason := sch.Blocked(entry, now); reason != "" && !force {
			return refuseStart(reason)
		}
		if expired := entry.Claim; expired != nil { // a live claim would have made the board busy
			entry.Settle(schedule.Outcome{Firing: expired.Firing, Ended: now, Status: schedule.Interrupted, Reason: expired.Controller + " stopped"})
		}
		due := now
		manualRun := schedule.Firing{Due: due, StartedBy: s.controller.Owner}
		claim = entry.Take(schedule.Claim{Firing: manualRun, Deadline: sch.Deadline(due, now)}, now, s.claimant)
		return nil
	})
	if err != nil {
		return err
	}
	if isDriftCheck { // unlike a run, it only queues its messages, and there may be no timer to send them
		defer w.outbox.Flush(ctx)
	}
	if err := w.runClaim(ctx, claim); err != nil {
		return err
	}
	skip := w.skippedByWave // runClaim sets it if the waves did not let the run start
	if skip == nil {
		return nil
	}
	if skip.Held() { // a person must act, so add advice
		return refuseStart(s.explainHold(skip.rollout, skip.Hold))
	}
	return refuseStart(skip.Reason)
}

// whyPredecessorBlocks returns the reason why the schedule's `after` block prevents a run, or "".
func (w *worker) whyPredecessorBlocks(ctx context.Context) string {
	if w.sch.After != nil {
		w.refreshOutcomeOf(ctx, w.sch.After.Schedule)
	}
	reason, _ := w.checkAfterBlock(ctx) // also sets w.afterHold if the reason is an incident
	if w.afterHold.Exists() {
		var noWaves schedule.Rollout
		return w.explainHold(noWaves, w.afterHold) // the same reason, with advice
	}
	return reason
}

func refused(format string, args ...any) error {
	return controller.Fail(engine.ExitRefused, fmt.Errorf(format, args...))
}
