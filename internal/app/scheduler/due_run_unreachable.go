package scheduler

import (
	"context"
	"time"
)

// A due run cannot be claimed while its cluster's board is unreachable. This file decides what happens then:
//
//  1. While the run can still start on time, each tick of the timer tries again. After a delay of pollLimit, the user
//     is notified that the run's state is unknown (reportUnknown).
//  2. If the run is late but the failure is new, this process keeps trying, because its machine may have just booted.
//  3. Otherwise the user is notified, and the run is given up, unless the schedule catches up on late runs.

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
	mayStillStart := !w.sch.TooLate(due, now)

	if onTime := mayStillStart && now.Before(w.sch.LatestStart(due)); onTime {
		delayedFor := min(now.Sub(due), failingFor)
		runWasInProgress := w.sawRunInProgress // at the last contact; that run may be rebooting the only node
		if !runWasInProgress && delayedFor >= pollLimit {
			w.reportUnknown(due, cause)
		}
		return boardRetryNextTick
	}
	if failingFor < pollLimit {
		return boardRetrySoon
	}
	w.reportUnknown(due, cause)
	if mayStillStart {
		return boardRetryNextTick
	}
	return boardGiveUp
}
