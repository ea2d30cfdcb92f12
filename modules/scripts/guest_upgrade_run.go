package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/patch"
)

// This file has the order of a guest's upgrade, and its handling of failures. guest_upgrade_steps.go has the steps.

// apply makes the guest's change, and records its row.
func (u *guestUpgrade) apply(ctx context.Context, t module.Target) error {
	u.bind(t)
	err := u.upgrade(ctx)
	if err != nil {
		u.row.Detail, _, _ = strings.Cut(err.Error(), "\n")
		if u.row.Result != module.PatchRolledBack {
			u.row.Result = module.PatchFailed
		}
	}
	t.Record(u.Node, u.row)
	return err
}

func (u *guestUpgrade) upgrade(ctx context.Context) error {
	switch err := u.prepare(ctx); {
	case u.isPostponed(), errors.Is(err, patch.Stopped) && !u.isResumed(): // The next plan gives the guest its row.
		return nil
	case err != nil:
		return module.Untouched(fmt.Errorf("%w: %w", errNothingInstalled, err))
	case !u.hasWork():
		u.conclude(module.PatchUpToDate)
		return nil
	}
	u.isCommitted = true
	u.row.Detail = humanize.Count(len(u.state.Updates), "package")
	if err := u.takeSnapshot(ctx); err != nil {
		return err
	}
	err := wait.InOrder(ctx, u.install, u.verify)
	if err == nil && u.needsReboot() {
		err = u.rebootIfAllowed(ctx)
	}
	if err != nil {
		return u.handleFailure(ctx, err)
	}
	u.conclude(module.PatchUpdated)
	return u.cleanUp(ctx)
}

// isPostponed reports whether the window has closed before the guest's installation. The preparation may wait for hours.
func (u *guestUpgrade) isPostponed() bool { return u.isOutOfTime() && !u.isCommitted && !u.state.Begun }

// prepare checks the guest and downloads its updates. It refreshes the lists again, because they may be hours old by now, and
// because a resume must find corrected packages.
func (u *guestUpgrade) prepare(ctx context.Context) error {
	if err := u.awaitState(ctx); err != nil {
		return err
	}
	if u.state.Begun { // The guest may be unhealthy, and dpkg may still be running.
		return wait.InOrder(ctx, u.refreshLists, u.awaitState)
	}
	// An earlier process may have left its snapshot before the installation, or after the verification or the rollback.
	return wait.InOrder(ctx, u.deleteSnapshot, u.runCheck, u.refreshLists, u.download, u.awaitState, u.askGates, u.checkVote)
}

func (u *guestUpgrade) checkVote(ctx context.Context) error {
	return u.refuseVoteLoss(transport.Afresh(ctx), nil)
}

// handleFailure rolls the guest back if the rule allows that. It returns the failure, with what has become of the guest.
func (u *guestUpgrade) handleFailure(ctx context.Context, failure error) error {
	if errors.Is(failure, errNothingInstalled) && !u.state.Begun {
		return errors.Join(failure, u.cleanUp(ctx))
	}
	if err := u.awaitIdle(ctx); err != nil { // The snapshot ages during this wait.
		return errors.Join(failure, err)
	}
	obstacle, err := u.rollbackObstacle(ctx, failure)
	if err != nil {
		return errors.Join(failure, err)
	}
	if obstacle != "" {
		return fmt.Errorf("%w\n  not rolled back, because %s%s", failure, obstacle, u.adviseRepair(ctx))
	}
	if _, err := u.ops.Rollback(ctx, u.snapshot(), new(true), false); err != nil {
		return fmt.Errorf("%w\n  the rollback has failed too: %w%s", failure, err, u.adviseRepair(ctx))
	}
	u.row.Result = module.PatchRolledBack
	failure = fmt.Errorf("%w\n  %s was rolled back, and has lost the writes of up to %s", failure, u, u.ops.ageOf(u.attempt.SnapshotAt))
	return errors.Join(failure, wait.InOrder(ctx, u.awaitState, u.cleanUp))
}

// rollbackObstacle says why the guest must not be rolled back, or returns "". It waits for backups only while a rollback is possible.
func (u *guestUpgrade) rollbackObstacle(ctx context.Context, failure error) (string, error) {
	byRule := func() string { return u.attempt.RollbackObstacle(failure, u.t.WallTime(), u.args.RollbackWithin) }
	var limit time.Duration
	if byRule() == "" {
		limit = u.args.RollbackWithin - u.t.WallTime().Sub(time.Unix(u.attempt.SnapshotAt, 0))
	}
	err := u.awaitDependents(ctx, limit)
	return cmp.Or(u.mustStayUp, byRule()), err
}

// rebootIfAllowed reboots and verifies the guest, or leaves the reboot to a person if others depend on the guest.
func (u *guestUpgrade) rebootIfAllowed(ctx context.Context) error {
	err := u.awaitDependents(ctx, gates.BackupWait(u.t))
	if err == nil && u.mustStayUp == "" {
		askAgain := func(ctx context.Context) error { return u.awaitDependents(ctx, 0) } // the gates may wait for hours
		err = wait.InOrder(ctx, u.awaitIdle, u.askGates, askAgain)
	}
	switch {
	case err != nil:
		return err
	case u.mustStayUp != "":
		u.rebootDeferrals().Add(1)
		u.t.Warn(u.Node, u.String()+" is not rebooted, because "+u.mustStayUp)
		return nil
	}
	return wait.InOrder(ctx, u.reboot, u.verify)
}

// adviseRepair returns the lines that tell what a person can do with a guest that was not rolled back.
func (u *guestUpgrade) adviseRepair(ctx context.Context) string {
	advice := "\n  next: repair the guest, and resume the run. If a service is meant to stay down, first delete /var/lib/pxrun-upgrade in the guest"
	d, _ := u.ops.read(ctx)                                                // Without an answer, the next run names the snapshot.
	if s, found := d.Snapshot(u.snapshot()); found && u.mustStayUp == "" { // A rollback by hand would harm the dependents too.
		advice += fmt.Sprintf("\n  or roll back, which loses the writes of the last %s; on %s: %s rollback %d %s --start 1",
			u.ops.ageOf(s.Time), d.Node, d.Kind.Tool(), d.ID, s.Name)
	}
	return advice
}

// cleanUp removes the marks of an unfinished upgrade. A resume relies on their order.
func (u *guestUpgrade) cleanUp(ctx context.Context) error {
	if err := u.write(ctx, "end"); err != nil {
		return err
	}
	if u.deleteSnapshot(ctx) != nil { // A sync or a backup may have begun just before.
		return u.deleteSnapshot(ctx)
	}
	return nil
}
