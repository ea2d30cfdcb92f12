package engine

import "github.com/pxrun/pxrun/internal/plan/undo"

// The site's hooks and scripts register undos for their temporary changes. For example, a before hook takes a host out of a
// load balancer, and its undo puts the host back. This file decides what happens to such an undo when the work ends:
//
//   - After a success, the undo is dropped, unless the after hook that should have put the host back has not run.
//   - After a failure, the undo runs, unless later changes are still in place: a half-upgraded host must stay out of the
//     load balancer. The undo then stays pending.
//   - An undo that is marked "always" runs in both cases. But a failed host is judged twice: before pxrun reverts its drain
//     (workFailedBeforeRevert), and afterwards (workFailed). The mark counts only the second time.

// workEnding says how the work that registered an undo has ended. That work is a task, a host's pass through a rolling
// block, or the run.
type workEnding int

const (
	notEnded               workEnding = iota
	workFailedBeforeRevert            // the work has failed, and pxrun has yet to revert its own temporary changes
	workFailed
	workSucceeded
)

func endingOf(succeeded bool) workEnding {
	if succeeded {
		return workSucceeded
	}
	return workFailed
}

type undoAction int

const (
	keepUndo undoAction = iota
	runUndo
	dropUndo
)

// undoFacts holds the inputs of the decision. undo_facts.go collects them.
type undoFacts struct {
	kind   undo.Kind // The undo is a command, a Lua function, or simply the after hook.
	always bool

	afterHookPending  bool // There is a matching after hook, and it has not run.
	afterHookExcluded bool // The user has excluded that hook from the run.
	hasLaterChanges   bool // A later change, which may depend on the temporary change, has not been reverted.
}

func (f undoFacts) decideUndoAction(end workEnding) undoAction {
	switch {
	case end == notEnded:
		return keepUndo
	case f.always && end != workFailedBeforeRevert:
		return runUndo
	case end == workSucceeded:
		return f.actionAfterSuccess()
	}
	return f.actionAfterFailure()
}

func (f undoFacts) actionAfterSuccess() undoAction {
	if !f.afterHookPending {
		return dropUndo
	}
	if f.afterHookExcluded {
		return keepUndo
	}
	return runUndo // A resume has found no work left, and has therefore skipped the after hook.
}

func (f undoFacts) actionAfterFailure() undoAction {
	if f.kind == undo.AfterHook { // An after hook is written for successful work. Only the user can tell whether it is safe now.
		return keepUndo
	}
	if f.hasLaterChanges {
		return keepUndo
	}
	return runUndo
}
