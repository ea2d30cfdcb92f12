package moves

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// maxLostAttempts is how many consecutive attempts may get no answer from the node before a wait for a lock ends.
const maxLostAttempts = 10

// Start is a command that starts a guest with the functions of guest.StartFunc. It runs on Guest.Node.
type Start struct {
	Guest   guest.Guest
	Command transport.Command
	// Job, if set, is the name of the detached job in which the command runs.
	Job string
	// OnLocked, if set, is called once before the wait for a lock.
	OnLocked func()
}

// Run runs the command, and repeats it for as long as a running task has locked the guest. It reports a locked guest as
// down. The caller verifies the start, and records the outcome.
func (s Start) Run(ctx context.Context, t Starter) error {
	result, err := s.attempt(ctx, t)
	if err == nil && result.Exit == gueststart.LockedExit {
		RecordFailedStart(t, s.Guest.Node, s.Guest, failureOf(result))
		if s.OnLocked != nil {
			s.OnLocked()
		}
		result, err = s.retryWhileLocked(ctx, t)
	}
	if err = cmp.Or(err, failureOf(result)); err != nil {
		return fmt.Errorf("%s: start %s: %w", s.Guest.Node, s.Guest, err)
	}
	return nil
}

func (s Start) attempt(ctx context.Context, t Starter) (transport.Result, error) {
	if s.Job != "" {
		return t.Detach(ctx, s.Guest.Node, module.Job{Name: s.Job, Command: s.Command, Timeout: s.Command.Timeout})
	}
	conn, err := t.Conn(ctx, s.Guest.Node)
	if err != nil {
		return transport.Result{}, err
	}
	return conn.Run(ctx, s.Command)
}

func (s Start) retryWhileLocked(ctx context.Context, t Starter) (result transport.Result, err error) {
	lost := 0
	check := func(ctx context.Context) (err error) {
		if result, err = s.attempt(ctx, t); err != nil {
			if lost++; lost == maxLostAttempts {
				return module.Fatal(err)
			}
			return err
		}
		lost = 0
		if result.Exit == gueststart.LockedExit {
			return failureOf(result)
		}
		return nil
	}
	err = t.WaitFor(ctx, module.Condition{
		Name: s.Guest.String() + " is unlocked", Timeout: gueststart.LockTimeout, Every: gueststart.RetryEvery, Check: check,
	})
	return result, err
}

// failureOf returns the last line of a failed command as an error, or nil if the command has succeeded.
func failureOf(r transport.Result) error {
	if r.Exit == 0 {
		return nil
	}
	stdout := gueststart.WithoutReports(string(r.Stdout))
	output := cmp.Or(strings.TrimSpace(string(r.Stderr)), strings.TrimSpace(stdout), fmt.Sprint("exit ", r.Exit))
	return errors.New(output[strings.LastIndexByte(output, '\n')+1:])
}

// RunStartJob runs a job that may start a guest, and that waits for a lock on the node. The guest then starts even if the
// run has ended. If the job has reported its guest as down, it is followed beyond its timeout.
func RunStartJob(ctx context.Context, t Starter, g guest.Guest, job module.Job) (transport.Result, error) {
	var down atomic.Bool
	job.Command.Output = func(_ transport.Stream, line string) {
		if report, ok := gueststart.ParseReport(line); ok {
			down.Store(true)
			RecordFailedStart(t, g.Node, g, errors.New(report.Cause))
		}
	}
	result, err := t.Detach(ctx, g.Node, job)
	if _, running := errors.AsType[*detach.LeftError](err); running && down.Load() && ctx.Err() == nil {
		job.Timeout += gueststart.LockTimeout
		result, err = t.Detach(ctx, g.Node, job)
	}
	if err == nil && result.Exit == 0 && down.Load() {
		RecordRecovery(t, g.Node, g)
	}
	result.Stdout = []byte(gueststart.WithoutReports(string(result.Stdout)))
	return result, err
}
