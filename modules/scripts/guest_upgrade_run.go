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
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
)

// This file has the order of a guest's upgrade. guest_upgrade_steps.go has the steps, and guest_upgrade_failure.go what follows a failure.

const (
	// downloadsAhead is small, because archives take space in thin pools.
	downloadsAhead = 2
	// listsFreshFor is the age at which a guest refreshes its lists again, since a mirror may have dropped their packages.
	listsFreshFor = time.Hour
)

// triage refreshes the guest's package lists, and gives the guest its result if it needs no change or can get none.
func (u *guestUpgrade) triage(ctx context.Context) error {
	u.advance(refreshed)
	if u.isOutOfTime() {
		return nil
	}
	u.yields = true
	err := cmp.Or(u.mustStop(ctx), u.checkIdle(ctx))
	if err == nil {
		err = u.refreshLists(ctx)
	}
	switch {
	case u.isUnverified(), errors.Is(err, errBusy): // Its own change continues.
		return nil
	case err != nil:
		return u.giveUp(ctx, err)
	case u.state.Hazard != nil:
		return u.giveUp(ctx, u.state.Hazard)
	case u.state.NeedsInstallation():
		if err := u.requireSnapshots(ctx); patch.ReasonOf(err) == noSnapshot {
			return u.giveUp(ctx, err)
		}
		return nil
	case u.wantsReboot():
		return nil
	}
	return u.concludeUnchanged(ctx)
}

// concludeUnchanged gives the result of a guest that has no work.
func (u *guestUpgrade) concludeUnchanged(ctx context.Context) error {
	shortfall := u.shortfall()
	if err := u.finish(ctx, shortfall == nil); err != nil {
		u.t.Warn(u.Node, fmt.Sprintf("cannot write the date of the patching into %s: %s", u, firstLine(err.Error())))
	}
	u.concludeByState(shortfall)
	return nil
}

// shortfall says why the guest lacks updates by its latest state, or is nil.
func (u *guestUpgrade) shortfall() *patch.Obstacle {
	if u.deadRepository != nil {
		return u.deadRepository
	}
	if u.state.Hazard != nil {
		return u.state.Hazard
	}
	if err := u.state.Shortfall(); err != nil {
		return obstacleOf(err)
	}
	if len(u.state.Updates) > 0 {
		return &patch.Obstacle{Reason: stillPending, Detail: "it still lacks updates of " + humanize.Few(patch.Names(u.state.Updates), 8)}
	}
	return nil
}

// wantsReboot reports whether the argument reboot asks for one now.
func (u *guestUpgrade) wantsReboot() bool {
	return u.args.Reboot != "never" && u.state.NeedsReboot || u.args.Reboot == "outdated" && len(u.state.Outdated) > 0
}

func (u *guestUpgrade) hasWork() bool {
	return u.state.NeedsInstallation() || u.wantsReboot() && u.mayReboot()
}

// upgradeAndDownloadAhead upgrades the guest, while the next guests of the queue download their updates.
func (u *guestUpgrade) upgradeAndDownloadAhead(ctx context.Context, queue []*guestUpgrade) error {
	if !u.isOpen() { // Its verification has left no work.
		u.t.Output().ReportUnchanged()
		return nil
	}
	ahead, cancel := context.WithCancel(ctx)
	var downloads, watcher conc.WaitGroup
	defer watcher.Wait()
	defer downloads.Wait()
	defer cancel()
	for _, next := range queue[:min(len(queue), downloadsAhead)] {
		if next.isOpen() && !next.triedAhead && next.unread == nil && next.hasFreshLists() && len(next.state.Updates) > 0 && next.state.Hazard == nil {
			next.triedAhead = true
			next.bind(u.t)
			downloads.Go(func() { _ = next.tryDownload(ahead) }) // The guest's own change tries again, and reports a failure.
		}
	}
	if err := u.upgrade(ctx); err != nil {
		return err
	}
	watcher.Go(func() { // A slow download must not outlast the window, or delay an interrupt.
		for !u.isOutOfTime() {
			if u.t.Sleep(ahead, time.Second) != nil {
				break
			}
		}
		cancel()
	})
	downloads.Wait()
	return nil
}

func (u *guestUpgrade) upgrade(ctx context.Context) error {
	u.yields = !u.isListed() && u.stage() < passedOver
	u.advance(passedOver)
	err := u.prepare(ctx)
	if err == nil && u.state.Begun { // The plan could not read the guest, which has no snapshot.
		if err := u.finishEarlierUpgrade(ctx); err != nil || !u.isOpen() {
			return err
		}
		err = u.prepare(ctx)
	}
	if err == nil && u.hasWork() {
		u.isCommitted, u.yields = true, false
		ctx = module.Finishing(ctx)
		if err = u.takeSnapshot(ctx); err == nil {
			return u.change(ctx)
		}
	}
	if !u.done.verified {
		u.t.Output().ReportUnchanged()
	}
	if err == nil {
		return u.concludeUnchanged(ctx)
	}
	if u.downloaded && patch.ReasonOf(err) != "" && !u.state.Begun {
		_, _ = u.exec(ctx, patch.Finish("", false)) // The next run deletes the archives otherwise.
	}
	return u.giveUp(ctx, err)
}

// prepare does all that changes no package: it checks the guest, and downloads its updates.
func (u *guestUpgrade) prepare(ctx context.Context) error {
	if err := u.awaitIdle(ctx); err != nil {
		return err
	}
	if u.unread != nil || !u.hasFreshLists() {
		if err := u.refreshLists(ctx); err != nil {
			return err
		}
	}
	if u.state.Begun || !u.hasWork() {
		return nil
	}
	return wait.InOrder(ctx, u.checkHazard, u.requireSnapshots, u.checkFirst, u.download, u.awaitIdle, u.askGates, u.checkVote, u.awaitIdle, u.awaitState, u.checkHazard, u.mayBegin)
}

func (u *guestUpgrade) hasFreshLists() bool {
	return u.state.Current && u.state.ListAge+u.t.WallTime().Sub(u.readAt) < listsFreshFor
}

// mayBegin is the last question before the snapshot. The preparation may have waited for hours.
func (u *guestUpgrade) mayBegin(ctx context.Context) error {
	if u.isOutOfTime() {
		return errWindowClosed
	}
	return u.mustStop(ctx)
}

// change installs the updates, reboots the guest if that is due, and verifies each of these.
func (u *guestUpgrade) change(ctx context.Context) error {
	var refused *patch.Obstacle
	var err error
	if u.state.NeedsInstallation() {
		refused, err = u.installAndVerify(ctx)
	}
	if err == nil && refused == nil && u.wantsReboot() && u.mayReboot() {
		err = u.rebootIfAllowed(ctx)
	}
	if err != nil {
		return u.fail(ctx, err)
	}
	shortfall := cmp.Or(refused, u.shortfall())
	if err := u.cleanUp(ctx, shortfall == nil); err != nil {
		return u.fail(ctx, err)
	}
	if !u.done.verified {
		u.t.Output().ReportUnchanged()
	}
	u.concludeByState(shortfall)
	return nil
}

// installAndVerify returns the obstacle if the package manager has refused, and the guest is healthy with its old packages.
func (u *guestUpgrade) installAndVerify(ctx context.Context) (refused *patch.Obstacle, _ error) {
	if err := u.revealUpdates(ctx); err != nil {
		return nil, err
	}
	if hazard := u.state.Hazard; hazard != nil { // Only an installation that has begun gets here with one.
		if err := u.repairAndVerify(ctx); err != nil {
			return nil, errors.Join(err, hazard)
		}
		return hazard, nil
	}
	job, err := u.install(ctx, patch.Start)
	if err != nil {
		return nil, err
	}
	refused, isRefused := errors.AsType[*patch.Obstacle](job.Failure)
	switch {
	case job.Failure != nil && !isRefused:
		return nil, job.Failure
	case isRefused && !job.Begun: // Without a baseline, nothing was started.
		return refused, nil
	}
	if err := u.verify(ctx, &job.Observation); err != nil {
		return nil, errors.Join(err, job.Failure)
	}
	u.done.verified = u.done.verified || !isRefused
	return refused, nil
}

// rebootIfAllowed reboots and verifies the guest. It leaves the reboot to a person if others depend on the guest, or after an interrupt.
func (u *guestUpgrade) rebootIfAllowed(ctx context.Context) error {
	stop := u.mustStop(ctx)
	if stop == nil {
		askAgain := func(ctx context.Context) error { return u.awaitDependents(ctx, 0) } // the gates may wait for hours
		err := u.awaitDependents(ctx, gates.BackupWait(u.t))
		if err == nil && u.mustStayUp == "" {
			err = wait.InOrder(ctx, u.awaitIdle, u.askGates, askAgain)
		}
		if err != nil {
			return err
		}
		stop = u.mustStop(ctx)
	}
	if stop != nil {
		u.mustStayUp = "the run is stopping"
	}
	if u.mustStayUp == "" {
		if err := u.reboot(ctx); err != nil {
			return err
		}
	}
	if !u.done.rebooted {
		u.t.Warn(u.Node, u.String()+" is not rebooted, because "+u.mustStayUp)
		return nil
	}
	err := u.verify(ctx, nil)
	u.done.verified = err == nil
	return err
}

// finishEarlierUpgrade verifies a guest that isUnverified. A resume first installs again, since it may find corrected packages.
func (u *guestUpgrade) finishEarlierUpgrade(ctx context.Context) error {
	u.isCommitted, u.yields = true, false
	err := wait.InOrder(ctx, u.awaitIdle, u.awaitBoot)
	switch {
	case err != nil:
	case u.state.Begun && u.isResumed():
		ctx = module.Finishing(ctx)
		_ = u.refreshLists(ctx)                  // The old lists may suffice to finish.
		if err := u.checkVote(ctx); err != nil { // The guest has not failed again, so it must not be rolled back.
			return module.Untouched(err)
		}
		_, err = u.installAndVerify(ctx)
	case u.state.Begun:
		err = u.repairAndVerify(ctx)
	default:
		err = u.verify(ctx, nil)
	}
	if err == nil {
		err = u.cleanUp(ctx, false)
	}
	switch {
	case err != nil:
		return u.failAgain(ctx, err)
	case u.done.keptSnapshot != nil:
		u.concludeByState(&patch.Obstacle{Reason: snapshotFailed, Detail: "an old snapshot cannot be deleted: " + u.done.keptSnapshot.Error()})
	case u.state.Current && !u.hasWork():
		return u.concludeUnchanged(ctx)
	case u.done.verified:
		u.record(u.row(module.PatchUpdated, u.done.describe()...))
	}
	u.isCommitted, u.attempt, u.done.earlier = false, patchAttempt{}, u.done.packages
	return nil
}

// cleanUp removes the marks of an unfinished upgrade. The snapshot goes last, so that it is never missing while it is needed.
func (u *guestUpgrade) cleanUp(ctx context.Context, isPatched bool) error {
	if err := u.finish(ctx, isPatched); err != nil {
		return err
	}
	u.state.Begun = false
	if u.done.keptSnapshot = u.deleteSnapshots(ctx); u.done.keptSnapshot != nil {
		u.t.Warn(u.Node, fmt.Sprintf("%s is healthy, but its snapshot is left for the next run: %s", u, firstLine(u.done.keptSnapshot.Error())))
	}
	return ctx.Err()
}
