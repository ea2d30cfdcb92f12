package scheduler

import (
	"context"
	"time"
)

// A due run cannot be claimed while its cluster's board is unreachable. This file decides what happens then:
//
//  1. While the run can still start on time, each tick of the timer tries again. After a delay of unreachableGrace, the user
//     is notified that the run's state is unknown (reportUnknown).
//  2. If the run is late but the failure is new, this process keeps trying, because its machine may have just booted.
//  3. Otherwise the user is notified, and the run is given up, unless the schedule catches up on late runs.

// unreachableGrace is the few minutes for which an unreachable board may be due to a reboot.
const unreachableGrace = pollLimit

// boardRetry says when to try an unreachable board again for one due run.
type boardRetry int

const (
	boardRetrySoon boardRetry = iota // in this process, after a short pause
	boardRetryNextTick
	boardGiveUp
)

// handleUnreachableBoard is called after each failure to reach the board. It notifies the user if the run may be
// missed, and says when to try again. due is zero if no run is due.
func (w *worker) handleUnreachableBoard(ctx context.Context, due time.Time, cause error) boardRetry {
	now := w.controller.Now()
	isFirstFailure := w.failingSince.IsZero()
	clockWentBack := w.failingSince.After(now)
	if isFirstFailure || clockWentBack {
		w.failingSince = now
	}
	if ctx.Err() != nil || due.IsZero() {
		return boardRetryNextTick
	}
	failingFor := now.Sub(w.failingSince)
	mayStillStart := !w.sch.TooLate(due, now) // for a schedule that catches up, this stays true after LatestStart

	if onTime := mayStillStart && now.Before(w.sch.LatestStart(due)); onTime { // case 1
		delayedFor := min(now.Sub(due), failingFor)
		if !w.sawRunInProgress && delayedFor >= unreachableGrace { // a run in progress may be rebooting the only node
			w.reportUnknown(due, cause)
		}
		return boardRetryNextTick
	}
	if failingFor < unreachableGrace { // case 2
		return boardRetrySoon
	}
	w.reportUnknown(due, cause) // case 3
	if mayStillStart {
		return boardRetryNextTick
	}
	return boardGiveUp
}
