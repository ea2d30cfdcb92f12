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

// stuckFor is the period after the end of a run's window during which every tick reports the run, since a tick that cannot
// write files cannot remember having done so. The board's outbox recognises the repeated message, and sends it once. If
// the board is unreachable too, only the first tick reports.
const stuckFor = 10 * time.Minute

// reportStuck reports the scheduled runs whose time window has just ended, unless another controller has run them.
// cause is why the tick cannot start processes.
func (s *Scheduler) reportStuck(ctx context.Context, cause error) error {
	now := s.controller.Now()
	justEnded := func(sch schedule.Schedule) (due time.Time, ok bool) {
		// With a window of 2 hours, the tick at 04:05 looks for a run that was due from 01:55 to 02:05.
		windowLength := sch.LatestStart(now).Sub(now)
		due = sch.Next(now.Add(-stuckFor - windowLength))
		return due, sch.Enabled && !due.IsZero() && !now.Before(sch.LatestStart(due))
	}
	all, _ := s.Schedules() // only an unknown name is an error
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
		return
	}
	// For a run that is too late, Decide records the outcome on the board, and returns Drop.
	if d := w.sch.Decide(b, due, now, w.claimant); d.Action == schedule.Drop {
		post(w.outcomeMessage(d.Outcome, eventByStatus))
	}
}
