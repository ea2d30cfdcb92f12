package replay

import (
	"context"
	"slices"
)

// A Lua script reads the free space of a disk, and then calls error("disk is full"). A resume must repeat that read,
// instead of returning its recorded result. So the journal gets an entry that says in which scope the error arose, and
// whether a call just before it explains it. A scope is a step of the script, or the code outside all steps.

// Abort ends a scope with an error. It is called for each scope that the error leaves, but records only the error's origin.
// raisedHere says that the scope's own code has raised the error, and not a call or an inner step. onPurpose says that the
// code did so with error, assert or fail.
func (s *Scope) Abort(ctx context.Context, raisedHere, onPurpose bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry, isOrigin := s.entryForError(raisedHere, onPurpose)
	s.markFailed()
	if s.outer != nil {
		s.movePendingToOuter()
	}
	if s.IsDryRun() && raisedHere {
		s.dryRun.hitScriptBug = !onPurpose
	}
	if s.InCompletedStep() || !isOrigin { // A completed step is only being replayed, and records nothing.
		return nil
	}
	return s.write(ctx, []pendingEntry{{Entry: entry}})
}

// entryForError returns the journal entry for an error, and whether this scope has to write it.
func (s *Scope) entryForError(raisedHere, onPurpose bool) (entry Entry, isOrigin bool) {
	followsFailure := s.failed                                                  // of a task or an inner step
	followsRead := slices.ContainsFunc(s.pending, pendingEntry.mayExplainError) // pending has the reads since the last change

	entry = Entry{Kind: UnexplainedError, Scope: s.name} // the resume must search for the cause
	if followsRead || followsFailure {
		entry.Kind = ExplainedError // the resume retries that read or task
	} else if !onPurpose {
		entry.Value = runtimeError
	}

	switch {
	case raisedHere:
		return entry, true
	case followsFailure: // The task or the inner step has recorded the error.
		return Entry{}, false
	case s.outer == nil: // The pending reads of the outermost scope are not written, so a resume repeats them anyway.
		return Entry{}, false
	default: // A read of this step may have raised the error.
		return entry, followsRead
	}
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
