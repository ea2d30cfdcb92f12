package engine

import (
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A runbook can handle the failure of a task (node) in two ways: the task's on_failure ignores it, or a block around the task
// has a rescue section, which works like a catch clause. This file decides which errors may be handled in this way.

// handledStatus returns event.Ignored or event.Rescued if the runbook handles failures of the task, and otherwise "".
func (n *node) handledStatus() event.Status {
	switch {
	case n.task.OnFailure == Ignore:
		return event.Ignored
	case n.handlingBlocks.Rescuer() != nil:
		return event.Rescued
	}
	return ""
}

// isInBlockOrIgnored reports whether the task is in a block or ignores failures. A resume may replay the failure of
// such a task: see blocks_replay.go.
func (n *node) isInBlockOrIgnored() bool { return n.isInBlock() || n.task.OnFailure == Ignore }

// safeguardError wraps an error from a safety check outside the task, such as the watch for incidents. A runbook
// cannot ignore or rescue it.
type safeguardError struct{ error }

func (e safeguardError) Unwrap() error { return e.error }

// handlesError reports whether the runbook ignores or rescues this error of the task.
func (n *node) handlesError(err error) bool {
	// A resume restores recorded failures. One that was not handled when it happened is not handled now.
	if replayed, ok := errors.AsType[*replayedError](err); ok && replayed.unhandled {
		return false
	}
	handlesFailures := n.handledStatus() != ""
	if !handlesFailures || !isFailure(statusOf(err)) {
		return false
	}
	refusedBySafetyCheck := len(n.task.Gates) > 0 && isRefusal(err)
	return !concernsConnectionOrSafety(err) && !refusedBySafetyCheck
}

// concernsConnectionOrSafety reports whether an error is of a kind that no runbook may ignore or rescue.
func concernsConnectionOrSafety(err error) bool {
	return errors.As(err, new(*transport.UnreachableError)) ||
		errors.As(err, new(*transport.LostError)) ||
		errors.As(err, new(*StaleError)) ||
		errors.As(err, new(*LockedError)) ||
		errors.As(err, new(*PanicError)) ||
		errors.As(err, new(safeguardError))
}
