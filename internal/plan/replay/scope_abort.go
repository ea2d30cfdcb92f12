package replay

import (
	"context"
	"slices"
)

// A Lua script reads the free space of a disk, and then calls error("disk is full"). A resume normally gives a script the recorded
// results of its calls, so the script would fail again, even after the disk was cleaned. The resume must repeat that read.
//
// This file records the error, so that the resume finds that read. A scope is a step of the script, or the code outside all
// steps. s.pending has the scope's reads since its last change, which are not yet in the journal.

// Abort is called for each scope that an error leaves, from the inside out. Only the scope in which the error arose records it.
//
// raisedHere means that the scope's own Lua code has raised the error, and not a call or an inner step. In that case,
// onPurpose is true for error, assert and fail, and false for a bug such as nil + 1.
func (s *Scope) Abort(ctx context.Context, raisedHere, onPurpose bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	isStep := s.outer != nil
	followsRead := slices.ContainsFunc(s.pending, pendingEntry.mayExplainError)
	followsFailure := s.failed // of a task or an inner step, which has its own record

	s.markFailed()
	if isStep {
		s.movePendingToOuter()
	}
	if s.IsDryRun() && raisedHere { // A dry run predicts a resume, and its caller wants to know how the script would end.
		s.dryRun.hitScriptBug = !onPurpose
	}
	if s.InCompletedStep() {
		return nil // The step is only being replayed.
	}
	// The error gets an entry if the scope's own code has raised it, or if it may come from a failed read in this step.
	// A failed read outside all steps needs no entry. That read never reaches the journal, so a resume repeats it anyway.
	mayComeFromRead := isStep && followsRead && !followsFailure
	if !raisedHere && !mayComeFromRead {
		return nil
	}

	entry := Entry{Kind: UnexplainedError, Scope: s.name} // The resume must search for the cause.
	if followsRead || followsFailure {
		entry.Kind = ExplainedError // The resume retries the read or the failed work.
	} else if !onPurpose {
		entry.Value = scriptBug
	}
	return s.write(ctx, []pendingEntry{{Entry: entry}})
}

// mayExplainError reports whether the entry is a read whose result may have made the script give up: a read that may
// decide whether a command runs (mayBeCondition), that looks at a host or guest, or that has timed out. A sleep does not count.
func (e pendingEntry) mayExplainError() bool {
	concernsHostOrGuest := e.On != ""
	return e.Kind == Read && (e.mayBeCondition || concernsHostOrGuest || e.Value == TimedOut)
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
