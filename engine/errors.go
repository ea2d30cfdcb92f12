package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// BlockedError is a plan that must not be performed: a host cannot be reached, a gate said no, or a module failed.
// Nothing was touched.
type BlockedError struct {
	Status   event.Status // the worst
	Failures []string

	remedy *remedy.Remedy // of the plan
}

func (e *BlockedError) Error() string {
	return fmt.Sprintf("the plan has %s and was not applied; nothing was changed:\n  %s", humanize.Count(len(e.Failures), "problem"), strings.Join(e.Failures, "\n  "))
}

// StaleError is a plan, or one of its changes, that no longer fits the cluster.
type StaleError struct {
	Differences []string
	inRun       bool // the summary advises a resume
}

func (e *StaleError) Error() string {
	if e.inRun {
		return "the plan is stale:\n" + strings.Join(e.Differences, "\n")
	}
	return "the plan is stale: the cluster, files or arguments have changed. Create a new plan. Differences:\n" +
		strings.Join(e.Differences, "\n")
}

// HoldError is a change that was made and did not hold: the plan made after it still has something to do.
type HoldError struct{ Module, Summary, Why string }

func (e *HoldError) Error() string {
	return fmt.Sprintf("the change did not take effect: %s: %s", e.Summary, e.Why)
}

// RunError is a run that did not do everything. The summary of the run tells what it did.
type RunError struct {
	Status event.Status
	Reason string

	postponed bool // nothing went wrong: a rolling block has used its time
	partly    bool // the tasks are done, but a guest is down
	tasksDone bool // a resume has nothing to continue
}

func (e *RunError) Error() string { return e.Reason }

// UnrecordedError is a run whose end is not in the journal. No report tells that.
type UnrecordedError struct{ Cause error }

func (e *UnrecordedError) Error() string {
	return "the end of the run could not be recorded: " + e.Cause.Error()
}

// Unwrap gives the cause.
func (e *UnrecordedError) Unwrap() error { return e.Cause }

// ErrInterrupted is why things stop after an interrupt of the user.
var ErrInterrupted = errors.New("interrupted")

// Exit codes of pxrun.
const (
	ExitDone        = 0
	ExitFailed      = 1
	ExitChanges     = 2
	ExitInvalid     = 3
	ExitUnreachable = 4
	ExitPartly      = 5
	ExitRefused     = 6
	ExitLeft        = 7
	ExitRestarting  = 8
	ExitInterrupted = 130
)

// ExitCode is the exit status for the end of a run, from what Apply or Plan.Blocked returned.
func ExitCode(s event.Summary, err error) int {
	status, done := event.Skipped, false
	for _, step := range s.Steps {
		status = worse(status, step.Status)
		for _, h := range step.Hosts {
			status = worse(status, h.Status)
			done = done || len(h.Done) > 0
		}
	}
	code := statusExit(status, err)
	if _, requests := outside.Count(s.Sent); requests > 0 && code != ExitRefused { // a gate that asks by POST still refuses
		done = true
	}
	if run, ok := errors.AsType[*RunError](err); ok && run.partly {
		done = true
	}
	if done && (code == ExitFailed || code == ExitUnreachable || code == ExitRefused) {
		return ExitPartly
	}
	return code
}

func statusExit(status event.Status, err error) int {
	if run, ok := errors.AsType[*RunError](err); ok {
		status = worse(status, run.Status)
		if run.Status == event.Cancelled {
			return ExitInterrupted
		}
	}
	if blocked, ok := errors.AsType[*BlockedError](err); ok {
		status = worse(status, blocked.Status)
	}
	if _, away := errors.AsType[*transport.UnreachableError](err); away {
		status = worse(status, event.Unreachable)
	}
	if _, invalid := errors.AsType[diag.List](err); invalid {
		return ExitInvalid
	}
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, ErrInterrupted):
		return ExitInterrupted
	case isRefusal(err):
		return ExitRefused
	case status == event.Unreachable:
		return ExitUnreachable
	case status == event.Refused:
		return ExitRefused
	case status == event.Failed, err != nil:
		return ExitFailed
	default:
		return ExitDone
	}
}

// isRefusal reports whether something that guards the cluster said no.
func isRefusal(err error) bool {
	if _, ok := errors.AsType[*LockedError](err); ok {
		return true
	}
	if _, ok := errors.AsType[*StaleError](err); ok {
		return true
	}
	return refusals(err) != nil
}

// ExitCode is the exit status for a plan: with detailed, a plan that has something to do differs from one that has not.
func (p *Plan) ExitCode(detailed bool) int {
	if err := p.Blocked(); err != nil {
		return ExitCode(event.Summary{}, err)
	}
	if detailed && !p.Empty() {
		return ExitChanges
	}
	return ExitDone
}

// statusOf says how an error ended a task on a host.
func statusOf(err error) event.Status {
	if f, replayed := errors.AsType[*replayedError](err); replayed {
		return f.Status
	}
	switch {
	case err == nil:
		return event.OK
	case errors.Is(err, ErrInterrupted), errors.Is(err, context.Canceled):
		return event.Cancelled
	case isRefusal(err):
		return event.Refused
	}
	if _, ok := errors.AsType[*transport.UnreachableError](err); ok {
		return event.Unreachable
	}
	return event.Failed
}

// cause replaces a bare "context canceled" by the reason for it.
func cause(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil || !(errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return err
	}
	why := context.Cause(ctx)
	switch {
	case errors.Is(err, why):
		return err
	case err.Error() == ctx.Err().Error():
		return why
	}
	return fmt.Errorf("%w (%v)", why, err)
}

// changeError says which change failed.
func changeError(c module.Change, err error) error { return fmt.Errorf("%s: %w", c.Summary, err) }
