package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/patch"
)

// This file decides what becomes of a guest whose installation or verification has failed.

// patchAttempt is what this process knows about a guest's upgrade.
type patchAttempt struct {
	// ownSnapshot says that this process took the snapshot, right before the installation.
	ownSnapshot bool
	// snapshotAt is in seconds since 1970, because the monotonic clock stops while the controller sleeps.
	snapshotAt int64
	// changed says that the package database differs from the baseline.
	changed bool
}

// rollbackObstacle says why the guest must not be rolled back after a failure, or returns "".
func (a patchAttempt) rollbackObstacle(failure error, now time.Time, within time.Duration) string {
	switch {
	case within == 0:
		return "a rollback discards the guest's writes, and rollback_within is 0s"
	case !a.ownSnapshot:
		return "that needs a snapshot which this process has just taken"
	case !a.changed:
		return "no package is known to have changed"
	case !errors.Is(failure, patch.ErrBroken):
		return "neither the package manager nor a check of the guest has reported a failure"
	case now.Sub(time.Unix(a.snapshotAt, 0)) >= within:
		return "the snapshot is older than rollback_within allows"
	}
	return ""
}

// fail rolls the guest back if the rule allows that, and records its row. It returns the failure, with what has become of the guest.
func (u *guestUpgrade) fail(ctx context.Context, failure error) error {
	result, err := u.rollBackIfAllowed(ctx, failure)
	if result == module.PatchRolledBack {
		u.done.packages = u.done.earlier
	}
	u.concludeFailed(u.row(result, firstLine(failure.Error())))
	return err
}

// concludeFailed leaves the guest open for a retry of the task.
func (u *guestUpgrade) concludeFailed(row module.PatchedGuest) {
	u.hasFailed = true
	u.record(row)
}

func (u *guestUpgrade) rollBackIfAllowed(ctx context.Context, failure error) (module.PatchResult, error) {
	obstacle, err := u.findRollbackObstacle(ctx, failure)
	switch {
	case err != nil:
		return module.PatchFailed, errors.Join(failure, err)
	case obstacle != "":
		return module.PatchFailed, fmt.Errorf("%w\n  not rolled back, because %s\n  next: %s", failure, obstacle, u.adviseRepair(ctx))
	}
	if _, err := u.ops.Rollback(ctx, u.snapshotName(), new(true), false); err != nil {
		return module.PatchFailed, fmt.Errorf("%w\n  the rollback has failed too: %w\n  next: %s", failure, err, u.adviseRepair(ctx))
	}
	failure = fmt.Errorf("%w\n  %s was rolled back, and has lost the writes of up to %s", failure, u, u.ops.ageOf(u.attempt.snapshotAt))
	cleanUp := func(ctx context.Context) error { return u.cleanUp(ctx, false) }
	return module.PatchRolledBack, errors.Join(failure, wait.InOrder(ctx, u.awaitIdle, u.awaitBoot, cleanUp))
}

// findRollbackObstacle waits for the guest's locks and its clients' backups only while a rollback is possible.
func (u *guestUpgrade) findRollbackObstacle(ctx context.Context, failure error) (string, error) {
	byRule := func() string { return u.attempt.rollbackObstacle(failure, u.t.WallTime(), u.args.RollbackWithin) }
	var limit time.Duration
	if byRule() == "" {
		if err := u.awaitIdle(ctx); err != nil { // The snapshot ages during this wait.
			return "", err
		}
		limit = max(u.args.RollbackWithin-u.t.WallTime().Sub(time.Unix(u.attempt.snapshotAt, 0)), 0)
	}
	err := u.awaitDependents(ctx, limit)
	return cmp.Or(u.mustStayUp, byRule()), err
}

// failAgain gives the result of a guest that an earlier run or process has left unhealthy. The update may be bad, so nothing
// else is installed, unless the site accepts the problem.
func (u *guestUpgrade) failAgain(ctx context.Context, failure error) error {
	if stop := u.mustStop(ctx); stop != nil {
		return stop
	}
	obstacle := &patch.Obstacle{Reason: unfinished, Detail: "an earlier upgrade cannot be verified: " + firstLine(failure.Error())}
	if u.accepts(obstacle) {
		u.t.Output().ReportUnchanged()
		u.conclude(u.asNotPatched(u.row(""), obstacle))
		return nil
	}
	_ = u.awaitDependents(ctx, 0) // for the advice
	row := u.row(module.PatchFailed, obstacle.Detail)
	row.Problem = u.problem(unfinished).Name()
	u.concludeFailed(row)
	refusal := u.refusal(obstacle)
	refusal.Gate, refusal.Want, refusal.Fix = "install further updates", "a healthy guest", u.adviseRepair(ctx)
	return accept.Named(refusal, u.problem(unfinished))
}

// adviseRepair tells what a person can do with a guest that was not rolled back.
func (u *guestUpgrade) adviseRepair(ctx context.Context) string {
	advice := "repair the guest, and resume the run. If a service is meant to stay down, first delete " + patch.BaselineFile + " in the guest"
	advice += "\n  or, if the guest only needs longer than " + humanize.Span(u.args.HealthyWithin) + ", run again with a larger healthy_within"
	d, _ := u.ops.read(ctx) // Without an answer, status names the snapshot.
	for _, name := range patchSnapshots(d.Snapshots) {
		if s, _ := d.Snapshot(name); u.mustStayUp == "" { // A rollback by hand would harm the dependents too.
			advice += fmt.Sprintf("\n  or roll back, which loses the writes of the last %s; on %s: %s rollback %d %s --start 1",
				u.ops.ageOf(s.Time), d.Node, d.Kind.Tool(), d.ID, s.Name)
		}
	}
	return advice
}
