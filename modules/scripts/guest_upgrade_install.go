package scripts

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file starts the detached installation in a guest, follows it to its end, and repairs an interrupted one.

const (
	installWithin = 4 * time.Hour
	// silentWithin is how long an installation may keep the guest agent down.
	silentWithin = time.Hour
)

// checkHazard fails if the latest state shows updates that must not be installed.
func (u *guestUpgrade) checkHazard(context.Context) error {
	if u.state.Hazard != nil {
		return u.state.Hazard
	}
	return nil
}

// install starts patch.Start or patch.Repair, and waits for its end. It starts once more if that was killed, as by a backup that stops the guest.
func (u *guestUpgrade) install(ctx context.Context, start func(token string) transport.Command) (job patch.Installation, err error) {
	for range 2 {
		err = u.step(ctx, start(rand.Text()))
		failed, isReported := errors.AsType[*patch.StepError](err)
		if (isReported || patch.ReasonOf(err) == patch.DiskFull) && !job.Changed && !u.state.Begun {
			return u.explainFailedStart(ctx, err, isReported && failed.NoBaseline)
		}
		if err != nil {
			return job, fmt.Errorf("it is unknown whether the installation has begun: %w", err)
		}
		if job, err = u.awaitInstallation(ctx); err != nil || !job.Lost {
			break
		}
	}
	return job, err
}

// explainFailedStart returns an installation whose failure is an obstacle, unless packages have changed after all.
func (u *guestUpgrade) explainFailedStart(ctx context.Context, cause error, noBaseline bool) (job patch.Installation, err error) {
	if job.Failure = cause; patch.ReasonOf(cause) == "" {
		job.Failure = &patch.Obstacle{Reason: patch.InstallRefused, Detail: "the installation cannot be started: " + cause.Error()}
	}
	if noBaseline {
		return job, nil
	}
	job.Observation, err = u.observe(ctx)
	if u.notePackages(job.Observation); job.Changed {
		return job, cause
	}
	return job, err
}

// awaitInstallation returns the ended installation with the guest's health. Once it has ended, a guest that cannot be read has only
// the time of its verification.
func (u *guestUpgrade) awaitInstallation(ctx context.Context) (job patch.Installation, _ error) {
	isRunning := errors.New("the installation is running; its output is in " + patch.LogFile + " in the guest")
	var deadline time.Duration // It is 0 while the guest answers.
	err := u.poll(ctx, "has installed its updates", installWithin, func() (bool, error) {
		hadEnded := job.Ended
		err := u.pollInstallation(ctx, &job)
		switch {
		case err == nil && !job.Ended:
			deadline = 0
			return true, isRunning
		case err == nil, errors.Is(err, errBusy), errors.Is(err, errNotRunning):
			deadline = 0
			return false, err
		}
		limit := silentWithin
		if job.Ended {
			limit, err = u.args.HealthyWithin, fmt.Errorf("the installation has ended, but cannot be verified: %w", err)
		}
		if deadline == 0 || job.Ended != hadEnded {
			deadline = u.elapsed() + limit
		}
		if u.elapsed() >= deadline {
			return false, &waitedError{err, limit}
		}
		return true, err
	})
	u.notePackages(job.Observation)
	switch {
	case errors.Is(err, errNotRunning):
		err = fmt.Errorf("%w, and its installation may be unfinished", err)
	case err != nil && errors.Is(job.Failure, patch.ErrBroken):
		err = errors.Join(job.Failure, err)
	}
	return job, err
}

// pollInstallation updates job with what the guest tells. After an error, job keeps what is known.
func (u *guestUpgrade) pollInstallation(ctx context.Context, job *patch.Installation) error {
	r, err := u.exec(ctx, patch.Poll())
	if err == nil {
		var now patch.Installation
		if now, err = patch.ParseInstallation(r); err == nil || now.Ended {
			*job = now
		}
	}
	if err != nil && !job.Ended && !errors.Is(err, errBusy) {
		r, _ = u.exec(ctx, patch.Peek()) // Without an answer, the end is unknown.
		job.Ended = patch.HasEnded(r)
	}
	return err
}

// mayRepair is false for the lists of another release, from which apt would take missing dependencies.
func (u *guestUpgrade) mayRepair() bool {
	return u.state.Manager == patch.Apt && (u.state.Hazard == nil || u.state.Hazard.Reason != patch.OtherRelease)
}

// revealUpdates repairs packages that keep apt from saying what it would install, so that no update is installed unchecked.
func (u *guestUpgrade) revealUpdates(ctx context.Context) error {
	if u.state.Unreadable == nil || len(u.state.Unfinished) == 0 || !u.mayRepair() {
		return nil
	}
	if _, err := u.install(ctx, patch.Repair); err != nil { // If the repair fails, the updates may bring a corrected package.
		return err
	}
	return u.awaitState(ctx)
}

// repairAndVerify verifies an installation that has begun earlier. It first lets dpkg finish its work, but installs no further update.
func (u *guestUpgrade) repairAndVerify(ctx context.Context) error {
	job, err := u.awaitInstallation(ctx)
	if err == nil && len(job.Unfinished) > 0 && u.mayRepair() {
		if err = wait.InOrder(ctx, u.checkVote, u.mustStop); err == nil {
			ctx = module.Finishing(ctx)
			job, err = u.install(ctx, patch.Repair)
		}
	}
	if err == nil {
		err = u.verify(ctx, &job.Observation)
	}
	u.done.verified = job.Changed
	return err
}
