package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// This file runs commands in a guest that is being patched, and waits out backups, syncs and lost connections.

const (
	// answerWithin is for a lost connection, a booting guest, and the lock of its package manager.
	answerWithin = 5 * time.Minute
	// thawWithin is for an agent that fails. While a sync freezes the guest, the agent answers as if it forbade all commands.
	thawWithin   = time.Minute
	backupWithin = 4 * time.Hour
	// unlockWithin is for the other locks of a guest.
	unlockWithin = 30 * time.Minute
	pollEvery    = 3 * time.Second
)

var (
	errNotRunning   = errors.New("it is not running")
	errBusy         = errors.New("it is busy")
	errWindowClosed = errors.New("the window has closed")
	errAgentOff     = &patch.Obstacle{Reason: patch.NoAgent, Detail: "its guest agent is not enabled in its options"}
)

// mayPass reports whether waiting may end an error.
func mayPass(err error) bool {
	switch patch.ReasonOf(err) {
	case patch.NoAgent, patch.Forbidden, patch.Locked:
		return !errors.Is(err, errAgentOff)
	case "":
		return err != nil && !errors.Is(err, errNotRunning)
	default:
		return false
	}
}

// busyError returns errBusy with its cause, or nil. Of a stopped guest's locks, only those count after which it may run.
func busyError(d guest.Detail) error {
	cause := d.Busy()
	if staysStopped := !d.Running() && d.Lock != "" && d.Lock != "backup" && d.Lock != "migrate" && d.Lock != "rollback"; cause == nil || staysStopped {
		return nil
	}
	return fmt.Errorf("%w: %w", errBusy, cause)
}

func (u *guestUpgrade) locate(ctx context.Context) (guest.Detail, error) {
	d, err := u.ops.read(transport.Afresh(ctx))
	if err == nil {
		u.options = d.Current
	}
	return d, err
}

// checkIdle keeps a command out of a guest that a backup may have frozen. The command reports a guest that cannot be read.
func (u *guestUpgrade) checkIdle(ctx context.Context) error {
	if u.Lock == "" {
		return nil
	}
	d, _ := u.locate(ctx)
	return busyError(d)
}

// exec runs a command in the guest, on whichever node that is now. The error is nil whenever the command ran to its end.
func (u *guestUpgrade) exec(ctx context.Context, c transport.Command) (r transport.Result, _ error) {
	d, err := u.locate(ctx)
	switch {
	case errors.Is(err, guest.ErrNoGuest):
		return r, errNotRunning
	case err != nil:
		return r, err
	case !d.Running():
		return r, cmp.Or(busyError(d), errNotRunning)
	case d.Kind == guest.VM && !config.Bool(config.ParseProperties(d.Current["agent"], "enabled")["enabled"]):
		return r, errAgentOff
	}
	conn, err := u.t.Conn(ctx, d.Node)
	if err == nil {
		c.Quiet = true
		r, err = guest.Exec(transport.Afresh(ctx), conn, d, c)
	}
	if err != nil {
		return r, cmp.Or(busyError(d), patch.Explain(r, err))
	}
	return r, nil
}

// awaitIdle waits for the guest's jobs, locks and syncs. A guest that yields does not wait for a lock.
func (u *guestUpgrade) awaitIdle(ctx context.Context) error {
	lastRead, lastBackup := u.elapsed(), u.elapsed()
	return u.repeat(ctx, "is idle", backupWithin, func() (again bool, _ error) {
		if u.isOutOfTime() && !u.isCommitted {
			return false, errWindowClosed
		}
		d, err := u.ops.readIdle(transport.Afresh(ctx), isAnyJob)
		switch {
		case errors.Is(err, guest.ErrNoGuest):
			return false, errNotRunning
		case err != nil:
			return u.elapsed()-lastRead < answerWithin, err
		case d.Lock == "backup":
			lastBackup = u.elapsed()
		}
		lastRead = u.elapsed()
		if moves.Syncing(ctx, u.t, d.Guest) {
			return true, fmt.Errorf("%w: its replication is running", errBusy)
		}
		return !u.yields && u.elapsed()-lastBackup < unlockWithin, busyError(d)
	})
}

func (u *guestUpgrade) elapsed() time.Duration { return u.t.Situation().Elapsed }

// repeat calls try until it succeeds, or no longer asks for another try, or the limit is over. Unlike Target.WaitFor, it never cuts a try short.
func (u *guestUpgrade) repeat(ctx context.Context, what string, limit time.Duration, try func() (again bool, _ error)) (err error) {
	failed, end := u.t.Output().ReportWait(ctx, u.String()+" "+what, limit)
	defer func() { end(err) }()
	var firstFailure time.Duration
	for tries := 0; ; tries++ {
		again, err := try()
		if tries == 0 {
			firstFailure = u.elapsed()
		}
		waited := u.elapsed() - firstFailure
		switch {
		case err == nil || !again:
			return err
		case waited >= limit:
			return &waitedError{err, limit}
		}
		failed(err)
		if err := u.t.Sleep(ctx, min(max(pollEvery, waited/32), time.Minute)); err != nil {
			return err
		}
	}
}

// waitedError is the last error of a wait whose time is over.
type waitedError struct {
	error
	limit time.Duration
}

func (e *waitedError) Unwrap() error { return e.error }

func (e *waitedError) Error() string {
	return fmt.Sprintf("%s (after %s)", firstLine(e.error.Error()), humanize.Span(e.limit))
}

// poll is repeat for commands in the guest. Its time starts again after a backup or a migration has kept them from running.
func (u *guestUpgrade) poll(ctx context.Context, what string, limit time.Duration, try func() (again bool, _ error)) (err error) {
	const mostInterruptions = 5
	for range mostInterruptions {
		err = u.repeat(ctx, what, limit, func() (bool, error) {
			again, err := try()
			return again && !errors.Is(err, errBusy), err
		})
		if !errors.Is(err, errBusy) || u.yields {
			break
		}
		if err := u.awaitIdle(ctx); err != nil {
			return err
		}
	}
	return err
}

// persist repeats a step while its error may pass. An agent gets the longer time only after the guest was changed.
func (u *guestUpgrade) persist(ctx context.Context, what string, step func(context.Context) error) error {
	var agentFailedAt time.Duration
	return u.poll(ctx, what, answerWithin, func() (bool, error) {
		err := step(ctx)
		if reason := patch.ReasonOf(err); u.isCommitted || reason != patch.NoAgent && reason != patch.Forbidden {
			agentFailedAt = 0
			if mayPass(err) && !u.isCommitted && u.isOutOfTime() {
				return false, errWindowClosed
			}
			return mayPass(err), err
		}
		agentFailedAt = cmp.Or(agentFailedAt, u.elapsed())
		return mayPass(err) && u.elapsed()-agentFailedAt < thawWithin, err
	})
}

// persistTwice also repeats a step once whose failure looks final, such as that of a mirror during its own sync.
func (u *guestUpgrade) persistTwice(ctx context.Context, what string, step func(context.Context) error) error {
	err := u.persist(ctx, what, step)
	switch patch.ReasonOf(err) {
	case patch.DeadRepository, patch.DownloadFailed, checkFailed:
		if err = u.t.Sleep(ctx, pollEvery); err == nil {
			err = u.persist(ctx, what, step)
		}
	default:
	}
	return err
}
