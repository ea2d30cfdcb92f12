package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Suppose that an upgrade may start between 02:00 and 04:00 (its window), but the controller's disk is full. The tick, which
// checks the schedules every minute, then cannot start the process that would run the upgrade or report it as missed. So the
// tick itself reports the run when the window ends.
//
// Such a tick cannot remember what it has reported, so all ticks from 04:00 to 04:10 post the same message on the board, whose
// outbox sends it once. If the board is unreachable too, only the tick at 04:00 reports.

// stuckFor is how long after the end of its window a run is reported.
const stuckFor = 10 * time.Minute

// reportStuck reports the scheduled runs whose window has just ended. cause is why the tick cannot start processes.
func (s *Scheduler) reportStuck(ctx context.Context, cause error) error {
	now := s.controller.Now()
	all, _ := s.Schedules() // only an unknown name is an error
	justEnded := lists.Filter(all, func(sch schedule.Schedule) bool {
		due := earliestReportableRun(sch, now)
		return sch.Enabled && !due.IsZero() && !now.Before(sch.LatestStart(due))
	})
	if len(justEnded) == 0 {
		return nil
	}
	connected, err := OpenOrOffline(ctx, s.controller, s.siteRequest)
	if err != nil {
		return err
	}
	reason := s.controller.Secrets.Redact(fmt.Sprintf("%s cannot start the run: %v", s.controller.Owner, cause))
	for _, sch := range justEnded {
		due := earliestReportableRun(sch, now)
		w := connected.newWorker(sch, nil)
		boardErr := w.updateAndNotify(ctx, func(b *schedule.Board, updatedAt time.Time, post postFunc) error {
			w.reportUnstartable(b, due, updatedAt, reason, post)
			return nil
		})
		if firstTickAfterWindow := now.Sub(sch.LatestStart(due)) < tickEvery; boardErr != nil && firstTickAfterWindow {
			w.reportUnknown(due, errors.Join(cause, boardErr))
		}
		w.outbox.Flush(ctx)
		w.board.Close()
	}
	return connected.Close()
}

// earliestReportableRun returns the due time of the first run that is not too old to report. In the example, the tick at 04:05
// gets the first run after 01:55.
func earliestReportableRun(sch schedule.Schedule, now time.Time) time.Time {
	windowLength := sch.LatestStart(now).Sub(now)
	return sch.Next(now.Add(-stuckFor - windowLength))
}

// reportUnstartable posts the message about a run, unless another controller has finished the run or is working on it.
func (w *worker) reportUnstartable(b *schedule.Board, due, now time.Time, reason string, post postFunc) {
	e := b.Entry(w.sch.Name)
	hasOutcome := !due.After(e.Settled)
	if hasOutcome || e.Claim.Live(now) || now.Before(w.sch.LatestStart(due)) {
		return
	}
	e.Obstacle = &schedule.Obstacle{Due: due, Reason: reason}
	if mayStillRun := e.Claim != nil || !w.sch.TooLate(due, now); mayStillRun { // by a takeover, or by catching up
		post(w.lateMessage(due, reason))
		return
	}
	// For a run that is too late, Decide records the outcome on the board, and returns Drop.
	if d := w.sch.Decide(b, due, now, w.claimant); d.Action == schedule.Drop {
		post(w.outcomeMessage(d.Outcome, eventByStatus))
	}
}
