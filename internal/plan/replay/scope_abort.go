package replay

import (
	"context"
	"slices"
)

// A Lua script reads the free space of a disk, and then calls error("disk is full"). A resume normally gives a script the recorded
// results of its calls, so the script would fail again, even after the disk was cleaned. The resume must repeat that read.
//
// This file writes the journal entry that leads the resume to the read. The entry names the scope in which the error arose.
// A scope is a step of the script, or the code outside all steps. Its reads since its last change wait in s.pending.

// Abort ends a scope with an error. It is called for each scope that the error leaves, from the inside out.
//
//	the error comes from                  raisedHere  onPurpose
//	error, assert or fail in this scope   true        true
//	a bug in this scope, such as nil + 1  true        false
//	a call or an inner step               false
func (s *Scope) Abort(ctx context.Context, raisedHere, onPurpose bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Both values depend on s.failed and s.pending as they were before this error.
	aroseHere := raisedHere || s.mayHaveFailedInRead()
	entry := s.entryForError(onPurpose)

	s.markFailed()
	if s.outer != nil {
		s.movePendingToOuter()
	}
	if s.IsDryRun() && raisedHere { // A dry run predicts a resume, and its caller wants to know how the script would end.
		s.dryRun.hitScriptBug = !onPurpose
	}
	if s.InCompletedStep() || !aroseHere { // A completed step is only being replayed, and records nothing.
		return nil
	}
	return s.write(ctx, []pendingEntry{{Entry: entry}})
}

// mayHaveFailedInRead reports whether a read of this step may itself have raised the error.
func (s *Scope) mayHaveFailedInRead() bool {
	if s.failed { // A task or an inner step has failed instead, and has recorded the error.
		return false
	}
	if isStep := s.outer != nil; !isStep { // Outside a step, pending reads are not written, so a resume repeats them anyway.
		return false
	}
	return s.hasReadThatMayExplainError()
}

// entryForError calls an error explained if it follows a read, or a failed task or step, which the resume then retries.
// For an unexplained error, the resume must search for the cause.
func (s *Scope) entryForError(onPurpose bool) Entry {
	switch {
	case s.hasReadThatMayExplainError() || s.failed:
		return Entry{Kind: ExplainedError, Scope: s.name}
	case onPurpose:
		return Entry{Kind: UnexplainedError, Scope: s.name}
	default:
		return Entry{Kind: UnexplainedError, Scope: s.name, Value: scriptBug}
	}
}

func (s *Scope) hasReadThatMayExplainError() bool {
	return slices.ContainsFunc(s.pending, pendingEntry.mayExplainError)
}

// mayExplainError reports whether the entry is a read whose result may have made the script give up.
func (e pendingEntry) mayExplainError() bool {
	returnsText := e.mayBeCondition
	concernsHostOrGuest := e.On != ""
	return e.Kind == Read && (returnsText || concernsHostOrGuest || e.Value == TimedOut)
}

// markFailed marks the scope and all scopes around it.
func (s *Scope) markFailed() {
	for scope := s; scope != nil; scope = scope.outer {
		scope.failed = true
		if isNestedScript := scope.caller != nil; isNestedScript { // The task that has started the script fails with it.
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
