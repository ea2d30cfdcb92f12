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
	if !s.siteRequest.AutoApprove && s.controller.Prompter == nil && !sch.Drift {
		return controller.Invalid("no terminal to ask for approval.\nUse --auto-approve")
	}
	w := s.newWorker(sch, signals)
	defer w.board.Close()
	w.forced, w.selectedClusters = force, []string{sch.Cluster}
	refuseStart := func(reason string) error {
		return refused("schedule %s may not start: %s\nOverride: --force", name, reason)
	}
	if !force {
		if sch.After != nil {
			s.refreshOutcomeOf(ctx, sch.After.Schedule)
		}
		reason, _ := w.checkAfterBlock(ctx)
		if w.afterHold.Cause != schedule.NoHold {
			reason = s.explainHold(nil, w.afterHold)
		}
		if reason != "" {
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
		if expired := entry.Claim; expired != nil {
			entry.Settle(schedule.Outcome{Firing: expired.Firing, Ended: now, Status: schedule.Interrupted, Reason: expired.Controller + " stopped"})
		}
		claim = entry.Take(schedule.Claim{Firing: schedule.Firing{Due: now, StartedBy: s.controller.Owner}, Deadline: sch.Deadline(now, now)}, now, s.claimant)
		return nil
	})
	if err != nil {
		return err
	}
	if sch.Drift { // a run sends its own messages; those of a comparison would wait for a tick
		defer w.outbox.Flush(ctx)
	}
	switch err := w.runClaim(ctx, claim); {
	case err != nil || w.skippedByWave == nil:
		return err
	case w.skippedByWave.Held():
		return refuseStart(s.explainHold(w.skippedByWave.rollout, w.skippedByWave.Hold))
	}
	return refuseStart(w.skippedByWave.Reason)
}

func refused(format string, args ...any) error {
	return controller.Fail(engine.ExitRefused, fmt.Errorf(format, args...))
}
