package event

import (
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// A resumed Lua runbook runs again from its first line, and skips the calls that the log History.Calls lists as done. The
// calls alone are not enough. Suppose that a script stops a service, registers an undo that starts it, and fails. If that undo
// has run, the resume must stop the service again. So the log also says what became of each undo, of each step and of the run.
//
// Folding builds a History from the events of a journal. This file builds the log.

// addCalls adds what one event means for the log.
func (f *Folding) addCalls(e Event) {
	history := &f.h
	switch body := e.Body.(type) {
	case replay.Batch: // The script has written these entries itself.
		history.Calls = append(history.Calls, body.Entries...)
	case StageDone: // A Lua step has ended.
		if completedBeforeResume := body.Before; !completedBeforeResume {
			history.addCall(replay.Entry{Kind: replay.StepCompleted, Scope: body.Stage})
		}
	case UndoRegistered:
		pending := Pending{ID: body.ID, Undo: body.Undo}
		if !pending.isOfScript() { // The script's own undos arrive in a Batch.
			history.addCall(replay.Entry{Kind: replay.TaskUndoAdded, Key: pending.callKey(), Value: e.Step})
		}
	case undo.Started:
		pending := f.pending[undoKey{e.Host, body.ID}]
		registeredByThisRun := body.Of == "" || body.Of == e.Run
		if pending.isOfScript() && registeredByThisRun {
			history.addCall(replay.Entry{Kind: replay.UndoBegun, Key: pending.callKey()})
		}
	case UndoDone:
		pending, wasPending := f.pending[undoKey{e.Host, body.ID}]
		registeredByThisRun := body.Of == "" || body.Of == e.Run
		if wasPending && registeredByThisRun && body.Error == "" {
			history.addCall(pending.completionEntry(body))
		}
	case RunDone:
		// After a RunFailed entry, a resume retries the failed calls. A cancelled run gets none, just like a run that has crashed.
		if body.Status != Cancelled {
			history.addCall(replay.Entry{Kind: replay.RunFailed})
		}
	}
}

// addCall appends an entry if a script has begun the log. An HCL runbook has the same events, but its log stays empty.
func (h *History) addCall(e replay.Entry) {
	if len(h.Calls) > 0 {
		h.Calls = append(h.Calls, e)
	}
}

// completionEntry returns the log entry for an undo that is no longer pending.
func (p Pending) completionEntry(done UndoDone) replay.Entry {
	if done.ByChange { // A later change has made the undo unnecessary.
		return replay.Entry{Kind: replay.UndoDropped, Key: p.callKey()}
	}
	reverted := replay.Entry{Kind: replay.UndoRan, Key: p.callKey()}
	if p.isOfScript() && p.Undo.Origin.Always { // Such an undo also runs after a success, so the log marks it.
		reverted.Value = replay.AlwaysUndo
	}
	return reverted
}

// callKey identifies a pending undo in the log.
func (p Pending) callKey() string {
	if p.isOfScript() {
		return p.Undo.Origin.Key
	}
	return p.Undo.Host + " " + p.ID
}

// isOfScript reports whether the runbook's script has registered the undo directly, and not through a task that it has called.
func (p Pending) isOfScript() bool {
	origin := p.Undo.Origin
	if origin == nil { // One of pxrun's own modules has registered it.
		return false
	}
	isFromTask, hasKeyFromScript := origin.Task != "", origin.Key != ""
	return !isFromTask && hasKeyFromScript
}
