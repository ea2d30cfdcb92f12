package replay

import (
	"context"
	"slices"
)

// When an error ends a step or a Lua script, a resume must know where it arose, to find the calls that it should retry.
// The error passes through Abort once for each enclosing scope, and is recorded only at its origin:
//   - as an ExplainedError entry, if a read or a failed task came just before it and so explains it;
//   - otherwise as an UnexplainedError entry, for which the resume must search the cause.

// Abort ends a step or a script with an error. raisedHere says that the scope's own code has raised it, and not a call or
// an inner step. onPurpose says that the code did so with error, assert or fail.
func (s *Scope) Abort(ctx context.Context, raisedHere, onPurpose bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	followsRead := slices.ContainsFunc(s.pending, pendingEntry.mayExplainError) // pending has the reads since the last change
	followsFailure := s.failed
	isNested := s.outer != nil

	s.markFailed()
	if isNested {
		s.movePendingToOuter()
	}
	if s.IsDryRun() && raisedHere {
		s.dryRun.hitScriptBug = !onPurpose
	}
	if s.InCompletedStep() {
		return nil // the step was already complete, and its function is only being replayed
	}

	// An error that the scope's code has not raised comes from a task, an inner step or a read. The first two mark the scope
	// as failed and record the error, so without that mark a read has failed. Only a step records that: the pending reads of
	// the outermost scope are never written, so a resume repeats them anyway.
	readHasFailed := followsRead && !followsFailure && isNested
	if isOrigin := raisedHere || readHasFailed; !isOrigin {
		return nil
	}
	e := Entry{Kind: UnexplainedError, Scope: s.name}
	if followsRead || followsFailure {
		e.Kind = ExplainedError
	} else if !onPurpose {
		e.Value = runtimeError
	}
	return s.write(ctx, []pendingEntry{{Entry: e}})
}

// mayExplainError reports whether the entry is a read whose result may have made the script give up: a condition,
// a read of a subject such as a host or guest, or a wait that timed out.
func (e pendingEntry) mayExplainError() bool {
	hasSubject := e.Subject != ""
	return e.Kind == Read && (e.mayBeCondition || hasSubject || e.Value == TimedOut)
}

// markFailed marks the scope, those around it, and the calls that have started any of them as a nested script.
func (s *Scope) markFailed() {
	for scope := s; scope != nil; scope = scope.outer {
		scope.failed = true
		if scope.caller != nil {
			scope.caller.taskFailed = true
		}
	}
}

// HasFailed reports whether the scope or one of its tasks has failed.
func (s *Scope) HasFailed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failed
}
