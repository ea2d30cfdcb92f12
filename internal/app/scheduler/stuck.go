package scheduler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
)

// Normally, the process that a tick starts for a schedule reports a missed run. If the tick cannot start processes,
// for example because the disk is full, nobody would hear of it. The tick then reports the missed runs itself.

// stuckFor is how long after the end of a window reportStuck reports a run. A tick that cannot write files cannot
// remember its reports, so the board drops the duplicates. Without a board, only the first tick reports.
const stuckFor = 10 * time.Minute

// reportStuck reports the scheduled runs whose time window has just ended, unless another controller has run them.
// cause is why the tick cannot start processes.
func (s *Scheduler) reportStuck(ctx context.Context, cause error) error {
	now := s.controller.Now()
	justEnded := func(sch schedule.Schedule) (due time.Time, ok bool) {
		window := sch.LatestStart(now).Sub(now)
		due = sch.Next(now.Add(-stuckFor - window))
		return due, sch.Enabled && !due.IsZero() && !now.Before(sch.LatestStart(due))
	}
	all, _ := s.Schedules() // cannot fail without names
	all = slices.DeleteFunc(all, func(sch schedule.Schedule) bool { _, ok := justEnded(sch); return !ok })
	if len(all) == 0 {
		return nil
	}
	connected, err := OpenOrOffline(ctx, s.controller, s.siteRequest)
	if err != nil {
		return err
	}
	reason := s.controller.Secrets.Redact(fmt.Sprintf("%s cannot start the run: %v", s.controller.Owner, cause))
	for _, sch := range all {
		due, _ := justEnded(sch)
		w := connected.newWorker(sch, nil)
		err := w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
			w.reportUnstartable(b, due, now, reason, post)
			return nil
		})
		firstTickAfterWindow := now.Sub(sch.LatestStart(due)) < tickEvery
		if err != nil && firstTickAfterWindow {
			w.reportUnknown(due, errors.Join(cause, err))
		}
		w.outbox.Flush(ctx)
		w.board.Close()
	}
	return connected.Close()
}

// reportUnstartable reports a scheduled run past its window that this controller cannot start. It takes no claim.
func (w *worker) reportUnstartable(b *schedule.Board, due, now time.Time, reason string, post postFunc) {
	e := b.Entry(w.sch.Name)
	hasOutcome := !due.After(e.Settled)
	if hasOutcome || e.Claim.Live(now) || now.Before(w.sch.LatestStart(due)) {
		return
	}
	e.Obstacle = &schedule.Obstacle{Due: due, Reason: reason}
	mayStillRun := e.Claim != nil || !w.sch.TooLate(due, now) // by a takeover, or by catching up
	if mayStillRun {
		post(w.lateMessage(due, reason))
	} else if d := w.sch.Decide(b, due, now, w.claimant); d.Action == schedule.Drop {
		post(w.outcomeMessage(d.Outcome, ""))
	}
}
