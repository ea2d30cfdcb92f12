package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file has the changes of host_upgrade. A *patch.Obstacle gives the row "not patched". Any other error fails the host.

const (
	// hostAnswersWithin covers a lost connection, and hostUnlocksWithin the daily jobs of apt.
	hostAnswersWithin = time.Minute
	hostUnlocksWithin = 10 * time.Minute
	// hostGatesWithin is how long a reboot waits for a problem that may pass, such as a node that boots.
	hostGatesWithin = 5 * time.Minute
)

// withWork completes a change with its work. The task is planned again after a refresh, and when the host has its row.
func (u *hostUpgrade) withWork(work func(context.Context) error, c module.Change) module.Change {
	c.Invalidates = func() bool { return c.CacheOnly || u.flag("concluded").Load() > 0 }
	c.Apply = func(ctx context.Context, t module.Target) error {
		u.t = t
		err := work(ctx)
		if patch.ReasonOf(err) != "" {
			if stopped := cmp.Or(context.Cause(ctx), t.Rules().GoOn(ctx, u.host)); stopped != nil { // It may have caused the obstacle.
				return stopped
			}
			if u.flag("changed").Load() == 0 {
				t.Output().ReportUnchanged()
			}
			err = u.concludeUnpatched(ctx, err)
		}
		if err != nil {
			u.record(module.PatchedGuest{Guest: u.host, Result: module.PatchFailed, Detail: firstOf(err.Error()), Packages: u.installed()})
		}
		return err
	}
	return c
}

func (u *hostUpgrade) refresh(ctx context.Context) error {
	u.t.Output().ReportUnchanged()
	if why := u.t.Rules().OutOfTime(); why != "" && u.t.Block() == nil { // A rolling block watches the time itself.
		u.t.Rules().Defer(u.host + " was not started: " + why)
		u.record(module.PatchedGuest{Guest: u.host, Result: module.PatchNotAttempted, Detail: why})
		return nil
	}
	if err := u.awaitRead(ctx); err != nil {
		return err
	}
	err := u.await(ctx, "has refreshed its package lists", hostUnlocksWithin, func(ctx context.Context) error {
		r, err := u.send(ctx, patch.Refresh(u.t.Run()))
		if err == nil {
			_, err = patch.ParseState(r, u.t.Run())
		}
		if reason := patch.ReasonOf(err); reason != "" && reason != patch.Locked {
			return module.Fatal(err)
		}
		return err
	})
	if err != nil {
		return asObstacle(hostUnreachable, err)
	}
	u.flag("refreshed").Store(1)
	if err := u.awaitRead(ctx); err != nil {
		return err
	}
	switch {
	case !u.needsInstallation():
		return u.concludeUnlessRebooting(ctx)
	case !u.isApproved(u.host + "/" + Job):
		return &patch.Obstacle{Reason: hostNotPlanned, Detail: "it could not be patched when the run was planned"}
	case u.isInstalling(), u.apt.Upgrade.Nothing():
		return nil
	}
	return obstacleOf(u.objections())
}

// await returns the last error of check, without the words of the wait.
func (u *hostUpgrade) await(ctx context.Context, what string, limit time.Duration, check func(context.Context) error) error {
	var last error
	err := u.t.WaitFor(ctx, module.Condition{Name: u.host + " " + what, Timeout: limit, Every: 5 * time.Second, Check: func(ctx context.Context) error {
		err := check(transport.Afresh(ctx))
		if ctx.Err() == nil {
			last = err
		}
		return err
	}})
	if err != nil && last != nil && ctx.Err() == nil {
		return last
	}
	return err
}

// awaitRead is read, with patience for a lost connection. A host that has not answered since the run changed it has failed.
func (u *hostUpgrade) awaitRead(ctx context.Context) error {
	limit, isChanged := hostAnswersWithin, u.wasChangedEarlier() || u.flag("changed").Load() > 0
	if isChanged {
		limit = u.args.Return
	}
	err := u.await(ctx, "answers", limit, func(ctx context.Context) error {
		err := u.read(ctx)
		if err != nil && patch.ReasonOf(err) != hostUnreachable {
			return module.Fatal(err)
		}
		return err
	})
	if isChanged && patch.ReasonOf(err) == hostUnreachable {
		return fmt.Errorf("this run has changed %s, and %s", u.host, err.Error())
	}
	return err
}

func (u *hostUpgrade) install(ctx context.Context) error {
	if !u.isInstalling() {
		if err := u.prepare(ctx); err != nil {
			return err
		}
	}
	ctx = module.Finishing(ctx)
	if err := u.begin(ctx); err != nil {
		return err
	}
	err := u.upgradeArgs().upgrade(ctx, u.t)
	if _, isUntouched := errors.AsType[*module.UntouchedError](err); isUntouched {
		return asAptObstacle(patch.InstallRefused, err)
	}
	if err != nil {
		_ = u.read(transport.Afresh(ctx)) // for the packages in the row
		return err
	}
	if err := u.verify(ctx); err != nil {
		return err
	}
	return u.concludeUnlessRebooting(ctx)
}

// prepare checks the host, repairs an interrupted dpkg, and downloads the packages.
func (u *hostUpgrade) prepare(ctx context.Context) error {
	if !u.state.Begun { // Otherwise the host may be unhealthy, and these packages may be its repair.
		if err := u.runCheck(ctx); err != nil {
			return asObstacle(hostCheckFailed, err)
		}
	}
	if u.isInterrupted() {
		if err := u.repair(ctx); err != nil {
			return err
		}
	}
	if !u.apt.Upgrade.Nothing() || u.apt.Unknown != "" {
		if err := obstacleOf(u.objections()); err != nil {
			return err
		}
	}
	var err error
	if u.apt, err = u.upgradeArgs().downloadPackages(ctx, u.t, u.host, u.apt); err != nil || u.apt.Upgrade.Nothing() {
		return asAptObstacle(patch.DownloadFailed, err)
	}
	return u.checkVote(ctx)
}

// asAptObstacle is asObstacle for an error that may quote apt, or be a refusal.
func asAptObstacle(reason patch.Reason, err error) error {
	if refusal, isRefused := errors.AsType[*module.Refusal](err); isRefused {
		err = errors.New(refusal.Saw)
	}
	if err != nil && strings.Contains(err.Error(), "Could not get lock") {
		reason = patch.Locked
	}
	return asObstacle(reason, err)
}

func (u *hostUpgrade) repair(ctx context.Context) error {
	if err := u.checkVote(ctx); err != nil {
		return err
	}
	if err := u.begin(ctx); err != nil {
		return err
	}
	if err := configure(ctx, u.t); err != nil {
		return err
	}
	return u.awaitRead(ctx)
}

func (u *hostUpgrade) checkVote(ctx context.Context) error {
	if refusals := gates.RefuseInstallation(ctx, u.t, u.host, "upgrade "+u.host); len(refusals) > 0 {
		return &patch.Obstacle{Reason: voteIsNeeded, Detail: describeRefusals(refusals)}
	}
	return nil
}

// begin records the host's services. Until verify has succeeded, each run verifies the host against them.
func (u *hostUpgrade) begin(ctx context.Context) error {
	if err := u.step(ctx, patch.Begin()); err != nil {
		return asObstacle(patch.InstallRefused, err)
	}
	u.state.Begun = true
	u.flag("changed").Store(1)
	return nil
}

// send runs a command of package patch once.
func (u *hostUpgrade) send(ctx context.Context, c transport.Command) (transport.Result, error) {
	r, err := members.Try(ctx, u.t, u.host, c)
	return r, patch.Abridge(err)
}

func (u *hostUpgrade) step(ctx context.Context, c transport.Command) error {
	return u.await(ctx, "answers", hostAnswersWithin, func(ctx context.Context) error {
		r, err := u.send(ctx, c)
		if err != nil {
			return err
		}
		if err := patch.ParseStep(r); err != nil {
			return module.Fatal(err)
		}
		return nil
	})
}

// verify waits until the services and the site's check find the host healthy, and then reads the host again.
// Its error is never an obstacle, because the host has changed.
func (u *hostUpgrade) verify(ctx context.Context) error {
	var watch patch.Watch
	var seen patch.Observation
	isHealthy := func(ctx context.Context) error {
		r, err := u.send(ctx, patch.Observe())
		if err != nil {
			return err
		}
		now, err := patch.ParseObservation(r)
		if err != nil {
			return err
		}
		seen = now
		if err := watch.Judge(now, u.t.WallTime()); err != nil {
			return err
		}
		return u.runCheck(ctx)
	}
	err := u.await(ctx, "is healthy", u.args.Healthy, isHealthy)
	if errors.Is(err, patch.ErrSettling) {
		err = u.await(ctx, "is healthy", patch.LongestSettling, isHealthy)
	}
	u.noteInstalled(ctx, seen.Packages)
	if err == nil {
		err = u.step(ctx, patch.Finish(u.refreshStamp(), false))
	}
	if err == nil {
		err = u.awaitRead(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s\n  next: repair %s, and resume the run; a new run also installs newer packages. "+
			"If a service is meant to stay down, first delete %s there", err.Error(), u.host, patch.BaselineFile)
	}
	return nil
}

// refreshStamp is the run if it has refreshed the lists. A reboot removes that note from the host.
func (u *hostUpgrade) refreshStamp() string {
	if u.flag("refreshed").Load() > 0 || u.state.Current {
		return u.t.Run()
	}
	return ""
}

// noteInstalled completes the run's summary on the host. An installation that has ended while pxrun was gone is not in it.
func (u *hostUpgrade) noteInstalled(ctx context.Context, changed []patch.Package) {
	if len(changed) == 0 {
		return
	}
	s, earlier, err := readOutcome(transport.Afresh(ctx), u.t)
	if err != nil {
		return // The host's next read fails too.
	}
	done := upgradeSummary{Run: u.t.Run()}
	for _, p := range changed {
		if p.To != "" {
			done.Packages = append(done.Packages, packages.Change{Name: p.Name, From: p.From, To: p.To})
		}
	}
	u.apt = s
	_ = writeUpgradeSummary(ctx, u.t, earlier, done) // It warns.
}

func (u *hostUpgrade) runCheck(ctx context.Context) error {
	if u.args.Check == "" {
		return nil
	}
	if err := members.Do(transport.Afresh(ctx), u.t, u.host, transport.Command{Script: u.args.Check, Timeout: time.Minute}); err != nil {
		return fmt.Errorf("the check has failed: %w", err)
	}
	return nil
}

// concludeUnlessRebooting records the row of a host that has nothing to install. If the reboot follows, the row is provisional.
func (u *hostUpgrade) concludeUnlessRebooting(ctx context.Context) error {
	if u.args.Reboot == "never" || u.rebootCause() == "" {
		return u.conclude(ctx)
	}
	if standing := u.standingRebootObstacle(); standing != "" {
		u.mustStayUp = cmp.Or(u.dependents(ctx), standing) // Dependents explain why the approved plan has no reboot.
		return u.conclude(ctx)
	}
	u.t.Record(u.host, u.row())
	return nil
}

// reboot leaves the reboot to a person if it would do harm.
func (u *hostUpgrade) reboot(ctx context.Context) error {
	left, _, err := gates.AboutHost(u.t, u.host).Await(ctx, u.t, hostGatesWithin, gates.BackupWait(u.t))
	if err != nil {
		return err
	}
	if u.mustStayUp = describeRefusals(left.Refusals(u.t, u.host, "reboot "+u.host)); u.mustStayUp == "" {
		if err := u.runCheck(ctx); err != nil {
			u.mustStayUp = firstOf(err.Error())
		}
	}
	if u.mustStayUp != "" {
		u.t.Output().ReportUnchanged()
		return u.conclude(ctx)
	}
	if err := u.begin(ctx); err != nil {
		return err
	}
	err = restart(ctx, u.t, u.host, rebootArgs{Return: u.args.Return, Wait: hostGatesWithin}, decision{restart: true})
	if _, isUntouched := errors.AsType[*module.UntouchedError](err); isUntouched && u.t.Rules().GoOn(ctx, u.host) == nil {
		refusals, _ := errors.AsType[module.Refusals](err)
		u.mustStayUp = cmp.Or(describeRefusals(refusals), firstOf(err.Error()))
		u.t.Output().ReportUnchanged()
		return u.conclude(ctx)
	}
	if err != nil {
		return err
	}
	ctx = module.Finishing(ctx)
	if err := u.verify(ctx); err != nil {
		return err
	}
	u.flag("rebooted").Store(1)
	return u.conclude(ctx)
}

// conclude writes the date into a verified host, and records its row.
func (u *hostUpgrade) conclude(ctx context.Context) error {
	u.state.Begun = false // A refused reboot has changed nothing.
	shortfall := u.shortfall()
	if err := u.step(ctx, patch.Finish(u.refreshStamp(), shortfall == nil)); err != nil {
		u.t.Warn(u.host, "the date of the patching cannot be written: "+firstOf(err.Error()))
	}
	if shortfall != nil {
		return shortfall
	}
	u.record(u.row())
	return nil
}

// concludeUnpatched records an obstacle. An unverified installation must not pass as one, so it is verified first.
func (u *hostUpgrade) concludeUnpatched(ctx context.Context, obstacle error) error {
	if u.state.Begun {
		if err := u.verify(ctx); err != nil {
			return err
		}
	}
	row, problem := u.row(), u.problem(obstacle)
	row.Result, row.Problem = module.PatchNotPatched, problem.Name()
	row.Detail = strings.TrimSuffix(firstOf(obstacle.Error())+"; otherwise: "+row.Detail, "; otherwise: ")
	refusal := &module.Refusal{Host: u.host, Gate: "upgrade " + u.host, Saw: firstOf(obstacle.Error()), Want: "a host that can be patched"}
	row.Accepted = len(accept.RefuseProblem(u.t, accept.PolicyOf(u.t), problem, refusal)) == 0
	u.record(row)
	return nil
}

func (u *hostUpgrade) problem(obstacle error) checks.Problem {
	return checks.Problem{Check: "patching", Node: u.host, Subject: string(patch.ReasonOf(obstacle))}
}

// record ends the work on the host.
func (u *hostUpgrade) record(row module.PatchedGuest) {
	u.flag("concluded").Store(1)
	u.t.Record(u.host, row)
}

func (u *hostUpgrade) installed() []module.PatchedPackage {
	return lists.Map(summaryOfRun(u.t, u.apt).Packages, func(c packages.Change) module.PatchedPackage {
		return module.PatchedPackage{Name: c.Name, From: c.From, To: c.To}
	})
}

// row describes a host without an obstacle.
func (u *hostUpgrade) row() module.PatchedGuest {
	row := module.PatchedGuest{Guest: u.host, Result: module.PatchUpToDate, Packages: u.installed(), NeedsReboot: u.rebootCause() != ""}
	var details []string
	if len(row.Packages) > 0 {
		row.Result, details = module.PatchUpdated, append(details, packages.Count(len(row.Packages)))
	}
	if u.flag("rebooted").Load() > 0 {
		details = append(details, "rebooted")
	}
	details = append(details, u.state.Remarks()...)
	if row.NeedsReboot && u.mustStayUp != "" {
		details = append(details, "not rebooted because "+u.mustStayUp)
	}
	row.Detail = strings.Join(details, ", ")
	return row
}
