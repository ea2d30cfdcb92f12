package scripts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file has the steps of a guest's upgrade. Package patch has their commands, and judges the answers.

func (u *guestUpgrade) readState(ctx context.Context) error {
	return u.readStateBy(ctx, patch.Inspect())
}

func (u *guestUpgrade) readStateBy(ctx context.Context, c transport.Command) error {
	r, err := u.exec(ctx, c)
	if err != nil {
		return err
	}
	state, err := patch.ParseState(r, u.t.Run())
	if state.Manager != "" {
		u.state, u.readAt = state, u.t.WallTime()
	}
	return err
}

func (u *guestUpgrade) awaitState(ctx context.Context) error {
	return u.persist(ctx, "answers", u.readState)
}

// awaitBoot is awaitState for a guest that may be starting, as after a rollback that HA completes.
func (u *guestUpgrade) awaitBoot(ctx context.Context) error {
	return u.poll(ctx, "answers", answerWithin, func() (bool, error) {
		err := u.readState(ctx)
		return mayPass(err) || errors.Is(err, errNotRunning) && u.isResumed(), err
	})
}

// refreshLists also reads the state. If the site accepts a dead repository, the guest gets the updates of its other repositories.
func (u *guestUpgrade) refreshLists(ctx context.Context) error {
	err := u.persistTwice(ctx, "has refreshed its package lists", func(ctx context.Context) error { return u.readStateBy(ctx, patch.Refresh(u.t.Run())) })
	if u.deadRepository = nil; patch.ReasonOf(err) == patch.DeadRepository && u.accepts(obstacleOf(err)) {
		u.deadRepository = obstacleOf(err)
		return nil
	}
	return err
}

func (u *guestUpgrade) download(ctx context.Context) error {
	if u.downloaded || !u.state.NeedsInstallation() {
		return nil
	}
	err := u.persistTwice(ctx, "has downloaded its updates", u.tryDownload)
	if patch.ReasonOf(err) == patch.DownloadFailed && u.deadRepository != nil {
		return u.deadRepository
	}
	return err
}

func (u *guestUpgrade) tryDownload(ctx context.Context) error {
	r, err := u.exec(ctx, patch.Download())
	if err == nil {
		err = patch.ParseDownload(r)
	}
	u.downloaded = err == nil
	return err
}

// step runs Begin, Start, Repair or Finish of package patch.
func (u *guestUpgrade) step(ctx context.Context, c transport.Command) error {
	return u.persist(ctx, "answers", func(ctx context.Context) error {
		r, err := u.exec(ctx, c)
		if err != nil {
			return err
		}
		return patch.ParseStep(r)
	})
}

// finish deletes the baseline and the archives. isPatched also writes the date.
func (u *guestUpgrade) finish(ctx context.Context, isPatched bool) error {
	refreshedBy := u.t.Run()
	if u.state.RefreshFailed || !isPatched {
		refreshedBy = ""
	}
	return u.step(ctx, patch.Finish(refreshedBy, isPatched))
}

func (u *guestUpgrade) notePackages(o patch.Observation) {
	if !o.Changed {
		return
	}
	isReplaced := func(old patch.Package) bool { return slices.Contains(patch.Names(o.Packages), old.Name) }
	u.attempt.changed, u.done.packages = true, append(slices.DeleteFunc(slices.Clone(u.done.earlier), isReplaced), o.Packages...)
}

func (u *guestUpgrade) observe(ctx context.Context) (patch.Observation, error) {
	r, err := u.exec(ctx, patch.Observe())
	if err != nil {
		return patch.Observation{}, err
	}
	return patch.ParseObservation(r)
}

// reboot sets mustStayUp instead if the guest could not start again, or could not be verified.
func (u *guestUpgrade) reboot(ctx context.Context) error {
	err := u.step(ctx, patch.Begin())
	if failed, isReported := errors.AsType[*patch.StepError](err); isReported && failed.NoBaseline {
		u.mustStayUp = "it could not be verified afterwards: " + err.Error()
		return nil
	}
	if err != nil {
		return err
	}
	_, err = u.ops.Reboot(ctx, answerWithin, false, false)
	if refusal, isRefused := errors.AsType[*module.Refusal](err); isRefused {
		u.mustStayUp = refusal.Saw
		return nil
	}
	if err != nil {
		return err
	}
	u.done.rebooted = true
	return u.awaitBoot(ctx)
}

// verify waits until the packages, the services, the site's check and the gates all find the guest healthy, and then reads
// its state. first is an observation that the caller has just made, or nil.
func (u *guestUpgrade) verify(ctx context.Context, first *patch.Observation) error {
	var watch patch.Watch
	judge := func() (err error) {
		var o patch.Observation
		if first != nil {
			o, first = *first, nil
		} else if o, err = u.observe(ctx); err != nil {
			return err
		}
		if err := watch.Judge(o, u.t.WallTime()); err != nil {
			return err
		}
		return u.runCheck(ctx)
	}
	err := u.poll(ctx, "is healthy", u.args.HealthyWithin, func() (bool, error) { return true, judge() })
	if errors.Is(err, patch.ErrSettling) {
		err = u.poll(ctx, "is healthy", patch.LongestSettling, func() (bool, error) {
			err := judge()
			return errors.Is(err, patch.ErrSettling), err
		})
	}
	if err == nil {
		err = u.askGates(ctx)
	}
	if err != nil {
		return err
	}
	return u.awaitState(ctx)
}

// runCheck runs the argument check, if it is set.
func (u *guestUpgrade) runCheck(ctx context.Context) error {
	if u.args.Check == "" {
		return nil
	}
	check := transport.Command{Script: u.args.Check, Timeout: time.Minute}
	r, err := u.exec(ctx, check)
	if err == nil && r.Exit != 0 {
		return fmt.Errorf("%w: the check has failed: %w", patch.ErrBroken, r.Err(check))
	}
	return err
}

// checkFirst refuses a guest that fails the check already, because its upgrade could not be verified.
func (u *guestUpgrade) checkFirst(ctx context.Context) error {
	return u.persistTwice(ctx, "passes the check", func(ctx context.Context) error {
		err := u.runCheck(ctx)
		if errors.Is(err, patch.ErrBroken) {
			return &patch.Obstacle{Reason: checkFailed, Detail: "before any installation, " + err.Error()}
		}
		return err
	})
}

// gateError is any failure of one of the site's gates. It stops the run.
type gateError struct{ error }

func (e gateError) Unwrap() error { return e.error }

func (u *guestUpgrade) askGates(ctx context.Context) error {
	if len(u.Tags) == 0 {
		return nil
	}
	if err := sitegate.Ask(ctx, u.t, u.Node, module.Between, u.Tags...); err != nil {
		return gateError{err}
	}
	return nil
}
