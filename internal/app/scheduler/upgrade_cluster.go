package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// This file runs one cluster of an upgrade in waves that a person has started. Like a scheduled run, it first takes
// the claim on the cluster's board, so that no timer starts the same upgrade meanwhile.

// runCluster takes the claim of one cluster, and starts or resumes its run. part has the approved plan, and receives
// the run's ID or the reason why the waves did not let the run start.
func (u *Upgrade) runCluster(ctx context.Context, part *controller.Part, signals *controller.Interrupts) error {
	forCluster := *u.scheduler
	forCluster.controller = u.scheduler.controller.For(part.Request.Cluster)
	sch := u.members[slices.IndexFunc(u.members, func(o schedule.Schedule) bool { return o.Cluster == part.Request.Cluster })]
	w := forCluster.newWorker(sch, signals)
	defer w.board.Close()
	w.members = u.members
	w.selectedClusters = u.selectedClusters
	w.omitsClusters = u.omitsClusters
	// An unplanned part resumes its unfinished run. Should it need a new run after all, that run asks for approval itself.
	if !part.Unplanned {
		if part.PlansAtStart { // the shown plan lacks the first wave's versions, so the run must not be bound to it
			part.Request.Saved = nil
		}
		w.approved = &part.Request
	}
	member, err := w.awaitOtherClaim(ctx)
	if err != nil {
		return err
	}
	claim, err := u.claimCluster(ctx, w, member)
	if claim != nil {
		err = w.runClaim(ctx, *claim)
	}
	skip := w.skippedByWave // runClaim sets it if the waves did not let the run start
	part.Began = skip == nil
	part.Run = w.lastRunID
	if skip == nil {
		return err
	}
	part.WhyNotRun = skip.Reason
	if skip.Held() { // a person must act; the command ends with advice
		u.noteHold(skip.rollout, skip.Hold)
	} else {
		w.controller.View.Warn("not started: " + part.WhyNotRun)
	}
	return err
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

// claimCluster takes the claim on the worker's cluster, whose state is m. If a dead process has left an expired claim,
// it first records the outcome of that run. It returns nil if the cluster's run of this round has succeeded since the
// plan.
func (u *Upgrade) claimCluster(ctx context.Context, w *worker, m schedule.Member) (*schedule.Claim, error) {
	claim := schedule.Claim{Firing: schedule.Firing{StartedBy: w.controller.Owner}}
	begunInRound := u.begun[w.sch.Cluster] // the plan found its upgrade running or failed
	if begunInRound {
		claim.Run = w.unfinishedRunID(ctx, m)
	}
	lastRun, _ := w.readRunRecord(ctx, m.OpenRun(m.Now)) // if it cannot be read, the run counts as interrupted
	versions := w.fingerprintAfter(ctx, lastRun)
	alreadyUpgraded := false
	err := w.board.Update(ctx, func(b *schedule.Board, now time.Time) error {
		entry := b.Entry(w.sch.Name)
		if entry.Claim != nil && !entry.Claim.Live(now) {
			entry.Settle(outcomeOfExpiredClaim(entry.Claim, lastRun, versions, now))
		}
		// The board knows of a success (Green), perhaps from Settle above. Only m knows of one through a manual resume.
		lastRunSucceeded := entry.Green != nil || m.LastRunSucceeded()
		alreadyUpgraded = begunInRound && lastRunSucceeded
		if alreadyUpgraded {
			return nil
		}
		if other := b.Busy(now); other != "" {
			return refused("schedule %s is running on the cluster\nSee: %s", other, w.command("schedule list"))
		}
		claim.Due = now
		if u.scheduled {
			claim.Deadline = w.sch.Deadline(claim.Due, now)
		}
		claim = entry.Take(claim, now, w.claimant)
		return nil
	})
	if err != nil || alreadyUpgraded {
		return nil, err
	}
	return &claim, nil
}

// outcomeOfExpiredClaim returns the outcome that a dead process did not record. Its run counts as interrupted unless
// lastRun, which may be nil, shows how that run has ended.
func outcomeOfExpiredClaim(expired *schedule.Claim, lastRun *journal.Record, versions string, now time.Time) schedule.Outcome {
	outcome := schedule.Outcome{Firing: expired.Firing, Ended: now, Status: schedule.Interrupted, Versions: versions}
	if lastRun != nil && lastRun.ID == expired.Run && lastRun.State == journal.Over {
		outcome.Status = lastRun.History.Status
	}
	return outcome
}
