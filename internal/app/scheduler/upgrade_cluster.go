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

// Suppose that a person has approved an upgrade of the clusters "test" and "prod" in waves, and the command now reaches "prod".
// A timer could start the same upgrade at any time. So the command behaves like a scheduled run: it waits until no other
// process has the claim on the cluster's board, takes the claim, and only then runs the upgrade.

// runCluster starts or resumes the upgrade of one cluster. part is that cluster's share of the command. It has the approved
// plan, and receives the run's ID or the reason why the run did not start.
func (u *Upgrade) runCluster(ctx context.Context, part *controller.Part, signals *controller.Interrupts) error {
	w := u.newClusterWorker(part.Request.Cluster, signals)
	defer w.board.Close()
	w.adoptApprovalOf(part)
	state, err := w.awaitOtherClaim(ctx)
	if err != nil {
		return err
	}
	claim, err := u.claimCluster(ctx, w, state)
	if claim != nil { // It is nil after an error, and if nothing is left to do.
		err = w.runClaim(ctx, *claim)
	}
	u.recordRunInPart(w, part)
	return err
}

// newClusterWorker returns a worker for the schedule of one cluster. The caller must close its board.
func (u *Upgrade) newClusterWorker(cluster string, signals *controller.Interrupts) *worker {
	forCluster := *u.scheduler
	forCluster.controller = u.scheduler.controller.For(cluster)
	index := slices.IndexFunc(u.members, func(sch schedule.Schedule) bool { return sch.Cluster == cluster })
	w := forCluster.newWorker(u.members[index], signals)
	w.members = u.members
	w.selectedClusters = u.selectedClusters
	w.omitsClusters = u.omitsClusters
	return w
}

// adoptApprovalOf lets the worker's run use the approval that the person has already given.
func (w *worker) adoptApprovalOf(part *controller.Part) {
	if part.Unplanned {
		// The person has seen no plan, because the cluster resumes an unfinished run. A new run would have to ask for approval.
		return
	}
	if part.PlansAtStart {
		// Drop the approved plan, because it was made before the first wave had determined the package versions.
		part.Request.Saved = nil
	}
	w.approvedRequest = &part.Request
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

// claimCluster takes the claim on the worker's cluster. state is what awaitOtherClaim has just read from the board.
//
// When the command made its plan, the cluster's upgrade may have been running or have failed. The claim then resumes that run.
// If that run has succeeded in the meantime, nothing is left to do, and the claim is nil.
func (u *Upgrade) claimCluster(ctx context.Context, w *worker, state schedule.Member) (*schedule.Claim, error) {
	claim := schedule.Claim{Firing: schedule.Firing{StartedBy: w.controller.Owner}}
	begunBeforePlan := u.begun[w.sch.Cluster]
	if begunBeforePlan {
		claim.Run = w.unfinishedRunID(ctx, state)
	}
	// If a dead process has left a claim, its outcome is recorded below. That needs its run's record and the installed versions.
	lastRun, _ := w.readRunRecord(ctx, state.OpenRun(state.Now))
	versions := w.fingerprintAfter(ctx, lastRun)

	alreadyUpgraded := false
	err := w.board.Update(ctx, func(b *schedule.Board, now time.Time) error {
		entry := b.Entry(w.sch.Name)
		if entry.Claim != nil && !entry.Claim.Live(now) {
			entry.Settle(outcomeOfExpiredClaim(entry.Claim, lastRun, versions, now))
		}
		// Either source may miss a success: state was read earlier, and the board's entry does not show a manual `pxrun resume`.
		boardShowsSuccess := entry.Green != nil
		alreadyUpgraded = begunBeforePlan && (boardShowsSuccess || state.LastRunSucceeded())
		if alreadyUpgraded {
			return nil
		}
		if other := b.Busy(now); other != "" {
			return refused("schedule %s is running on the cluster\nSee: %s", other, w.command("schedule list"))
		}
		claim.Due = now
		if u.obeysTimeWindows {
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

// recordRunInPart stores the ID of the worker's run in part. If the waves did not let the run start, it reports why.
func (u *Upgrade) recordRunInPart(w *worker, part *controller.Part) {
	skip := w.skippedByWave
	part.Began = skip == nil
	part.Run = w.lastRunID
	if skip == nil {
		return
	}
	part.WhyNotRun = skip.Reason
	if personMustAct := skip.Held(); personMustAct {
		u.noteHold(skip.rollout, skip.Hold) // The command ends with advice about it.
	} else {
		w.controller.View.Warn("not started: " + part.WhyNotRun)
	}
}
