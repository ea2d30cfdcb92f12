package scheduler

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// worker does the work of one schedule in one process: it claims due runs on the board of the schedule's cluster,
// runs them and records their outcomes. Code that only reads another schedule's cluster uses a short-lived worker too.
type worker struct {
	*Scheduler
	sch     schedule.Schedule
	board   *board.Store
	outbox  *notify.Outbox
	signals *controller.Interrupts

	// These fields are saved between ticks.
	failingSince     time.Time // since when this machine cannot reach the board
	sawRunInProgress bool      // at the last contact; that run may be rebooting the only node

	// These fields describe the current run.
	tested      *module.TestedPackages // the versions to install, because earlier clusters have tested them
	lastRunID   string
	restarting  bool          // the run has ordered a reboot of this machine
	driftReport *drift.Report // nil unless the run is a drift check

	// A schedule with an `after` block follows another schedule. These fields say why it cannot run yet.
	afterHold       schedule.Hold // the other schedule's cluster has incidents
	inWaitingPeriod bool          // the block's `days` since the other schedule's success have not passed

	// These fields are for an upgrade of several clusters in waves.
	members          []schedule.Schedule // the schedules of all these clusters, including sch; nil without waves
	omitsClusters    bool                // unreachable, paused or disabled clusters were removed from members
	selectedClusters []string            // the clusters that a person has selected; nil if a timer started the run
	approvedRequest  *controller.Request // the request with the plan that this person has approved
	forced           bool                // --force: ignore the waves
	skippedByWave    *waveSkip           // set if the waves did not let the current run start

	// These fields are for schedules that were removed from the site during a run; see removed.go.
	needsSweep    bool   // the board has a claim of such a schedule
	removalReason string // set if sch is such a schedule: why its run is not resumed
}

// newWorker returns a worker without connecting. The caller must close its board.
func (s *Scheduler) newWorker(sch schedule.Schedule, signals *controller.Interrupts) *worker {
	st := s.openBoard(sch.Cluster)
	w := &worker{Scheduler: s, sch: sch, board: st, outbox: s.controller.Outbox(s.doc, s.siteRequest, sch.Cluster, st), signals: signals}
	if sch.Wave != nil {
		w.members, _ = s.Schedules(sch.Family) // fails for `pxrun apply` without a schedule block; the caller then sets members
	}
	return w
}

// updateClaimedEntry changes the schedule's entry if this process still holds its claim.
func (w *worker) updateClaimedEntry(ctx context.Context, change func(e *schedule.Entry, now time.Time)) error {
	return w.board.Update(ctx, func(b *schedule.Board, now time.Time) error {
		e, err := w.claimedEntry(b)
		if err == nil {
			change(e, now)
		}
		return err
	})
}

// claimedEntry returns the schedule's entry, or errClaimLost if this process no longer holds the claim.
func (w *worker) claimedEntry(b *schedule.Board) (*schedule.Entry, error) {
	e := b.Entry(w.sch.Name)
	if e.Claim == nil || e.Claim.Token != w.claimant.Token {
		return nil, errClaimLost
	}
	return e, nil
}
