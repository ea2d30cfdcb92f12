package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/patch"
)

const (
	answerWithin  = 5 * time.Minute
	healthyWithin = 90 * time.Second
	// workWithin limits an installation, and the wait for a backup.
	workWithin = 4 * time.Hour
	// crashesWithin is how long a broken service may run before it fails.
	crashesWithin = 15 * time.Second
)

var errNothingInstalled = errors.New("nothing was installed")

// exec runs a command in the guest, on whichever node that is now. The error is nil whenever the command ran to its end.
func (u *guestUpgrade) exec(ctx context.Context, c transport.Command) (r transport.Result, _ error) {
	ctx = transport.Afresh(ctx)
	d, err := u.ops.locate(ctx)
	if err != nil {
		return r, err
	}
	if !d.Running() {
		return r, patch.Stopped
	}
	conn, err := u.t.Conn(ctx, d.Node)
	if err == nil {
		r, err = guest.Exec(ctx, conn, d, c)
	}
	switch complaint := strings.ToLower(string(r.Stderr)); {
	case err != nil && strings.Contains(complaint, "agent"): // from qm
		err = fmt.Errorf("%w: %w", patch.NoAgent, err)
	case strings.Contains(complaint, `failed to exec "env"`): // from lxc-attach, as in an application container
		err = patch.NoApt
	}
	return r, err
}

// query returns the output of a step of guest.sh that must succeed.
func (u *guestUpgrade) query(ctx context.Context, c transport.Command) (string, error) {
	r, err := u.exec(ctx, c)
	return string(r.Stdout), cmp.Or(err, apt.Error(r, transport.Command{Script: "a command in " + u.String()}))
}

// write runs a step of guest.sh that changes the guest.
func (u *guestUpgrade) write(ctx context.Context, step string) error {
	_, err := u.query(ctx, patch.Write(step, u.t.Run()))
	return err
}

func (u *guestUpgrade) readState(ctx context.Context) error {
	output, err := u.query(ctx, patch.Read("state"))
	if err == nil {
		u.state, err = patch.ParseState(output, u.t.Run())
	}
	return err
}

func (u *guestUpgrade) await(ctx context.Context, what string, limit time.Duration, check func(context.Context) error) error {
	return u.t.WaitFor(ctx, module.Condition{Name: u.String() + " " + what, Timeout: limit, Every: 5 * time.Second, Check: check})
}

// awaitIdle waits for the guest's jobs, locks and syncs.
func (u *guestUpgrade) awaitIdle(ctx context.Context) error {
	return u.await(ctx, "is idle", workWithin, func(ctx context.Context) error {
		d, err := u.ops.readIdle(ctx, isAnyJob)
		if err != nil || u.isPostponed() {
			return module.Fatal(cmp.Or(err, errors.New("the window has closed")))
		}
		return cmp.Or(u.ops.awaitSync(ctx, d, guest.Rollback{}), d.Busy())
	})
}

// awaitState reads the state of the guest's packages, as soon as the guest is idle and answers.
func (u *guestUpgrade) awaitState(ctx context.Context) error {
	return wait.InOrder(ctx, u.awaitIdle, u.awaitAnswer)
}

func (u *guestUpgrade) awaitAnswer(ctx context.Context) error {
	return u.await(ctx, "answers", answerWithin, func(ctx context.Context) error {
		err := u.readState(ctx)
		if errors.Is(err, patch.Stopped) && !u.isResumed() { // In a resume, HA may be about to start the guest.
			return module.Fatal(err)
		}
		return err
	})
}

// refreshLists waits for the lock of the package lists, which apt's own timeout does not cover.
func (u *guestUpgrade) refreshLists(ctx context.Context) error {
	return u.await(ctx, "has refreshed its package lists", answerWithin, func(ctx context.Context) error {
		err := u.write(ctx, "refresh")
		if err != nil && !strings.Contains(err.Error(), "Could not get lock") {
			return module.Fatal(err)
		}
		return err
	})
}

// download lets apt wait for dpkg's lock, and fetch the packages.
func (u *guestUpgrade) download(ctx context.Context) error { return u.write(ctx, "download") }

func (u *guestUpgrade) takeSnapshot(ctx context.Context) error {
	if !u.canSnapshot || !u.state.NeedsInstallation() {
		return nil
	}
	u.attempt.SnapshotAt = u.t.WallTime().Unix()
	_, err := u.ops.Snapshot(ctx, u.snapshot(), "pxrun deletes this snapshot when it has verified the upgrade.", false)
	u.attempt.OwnSnapshot = u.mayRollBack()
	return err
}

func (u *guestUpgrade) deleteSnapshot(ctx context.Context) error {
	err := u.awaitIdle(ctx)
	if err == nil {
		_, err = u.ops.DeleteSnapshot(ctx, u.snapshot())
	}
	return err
}

// install records the services, starts apt, and waits for its end. The guest may be silent meanwhile, as while its agent restarts.
func (u *guestUpgrade) install(ctx context.Context) (err error) {
	if u.baseline, err = u.query(ctx, patch.Write("begin")); err != nil {
		return fmt.Errorf("%w: %w", errNothingInstalled, err)
	}
	_, startErr := u.query(ctx, patch.Write("start", patch.Write("install").Argv...)) // apt may run although the answer is lost.
	var job patch.Installation
	err = u.await(ctx, "has installed its updates", workWithin, func(ctx context.Context) error {
		output, err := u.query(ctx, patch.Read("poll"))
		job = patch.ParseInstallation(output)
		switch {
		case job.Ended:
			return nil
		case job.Lost || errors.Is(err, patch.Stopped):
			return module.Fatal(errors.Join(errors.New("the unit pxrun-upgrade has ended without a result"), startErr, err))
		}
		return cmp.Or(err, errors.New("apt is running; its output is in /run/pxrun-upgrade.log in the guest"))
	})
	u.attempt.Changed = job.Changed
	switch {
	case job.Failure == nil:
		return err
	case job.Changed:
		return fmt.Errorf("%w: %w", patch.ErrBroken, job.Failure)
	}
	return fmt.Errorf("%w: %w", errNothingInstalled, job.Failure)
}

func (u *guestUpgrade) reboot(ctx context.Context) error {
	u.row.Detail += ", rebooted"
	_, err := u.ops.Reboot(ctx, answerWithin, false, false)
	return err
}

// verify waits until dpkg, the services, the site's check and the gates all find the guest healthy.
func (u *guestUpgrade) verify(ctx context.Context) error {
	if err := cmp.Or(u.awaitAnswer(ctx), u.t.Sleep(ctx, crashesWithin)); err != nil {
		return err
	}
	isHealthy := func(ctx context.Context) error { return wait.InOrder(ctx, u.readState, u.checkSystem, u.runCheck) }
	if err := u.await(ctx, "is healthy", healthyWithin, isHealthy); err != nil {
		return err
	}
	return u.askGates(ctx)
}

func (u *guestUpgrade) checkSystem(ctx context.Context) error {
	services, err := u.query(ctx, patch.Read("services"))
	return cmp.Or(err, u.state.Judge(u.baseline, services))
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

func (u *guestUpgrade) askGates(ctx context.Context) error {
	if len(u.Tags) == 0 {
		return nil
	}
	return sitegate.Ask(ctx, u.t, u.Node, module.Between, u.Tags...)
}
