package event

import "github.com/pxrun/pxrun/internal/plan/replay"

// A resumed Lua runbook runs again from its beginning, and must skip the calls that have already run. History.Calls is the log
// for that. This file is the part of the type Folding, the builder of a History, that fills the log. The script records its own
// calls as replay.Batch events. The ends of steps and runs, and the fate of undos, are derived from the engine's events.

// addCalls updates History.Calls from one journal event.
func (f *Folding) addCalls(e Event) {
	h := &f.h
	switch b := e.Body.(type) {
	case replay.Batch:
		h.Calls = append(h.Calls, b.Entries...)
	case RunDone:
		if b.Status != Cancelled { // An interrupted script has not reached its end, just as after a crash.
			h.addCall(replay.Entry{Kind: replay.RunFailed})
		}
	case StageDone:
		if completedBeforeResume := b.Before; !completedBeforeResume {
			h.addCall(replay.Entry{Kind: replay.StepCompleted, Scope: b.Stage})
		}
	case UndoRegistered:
		if p := (Pending{ID: b.ID, Undo: b.Undo}); !p.isOfScript() { // The script records its own undos in a Batch.
			h.addCall(replay.Entry{Kind: replay.TaskUndoAdded, Key: p.callKey(), Value: e.Step})
		}
	case UndoDone:
		p, known := f.pending[undoKey{e.Host, b.ID}]
		ownRun := b.Of == "" || b.Of == e.Run // Of names the run that registered the undo.
		if known && ownRun && b.Error == "" {
			h.addCall(p.completionEntry(b))
		}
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

// addCall appends an entry that was derived from an event. It does nothing unless a script has already recorded a
// call.
func (h *History) addCall(e replay.Entry) {
	if len(h.Calls) > 0 {
		h.Calls = append(h.Calls, e)
	}
}

// isOfScript reports whether the script of the runbook has registered the undo itself.
func (p Pending) isOfScript() bool {
	origin := p.Undo.Origin
	if origin == nil { // One of pxrun's own modules has registered it.
		return false
	}
	isFromTask, hasKeyFromScript := origin.Task != "", origin.Key != ""
	return !isFromTask && hasKeyFromScript
}

// callKey identifies a pending undo in the log.
func (p Pending) callKey() string {
	if p.isOfScript() {
		return p.Undo.Origin.Key
	}
	return p.Undo.Host + " " + p.ID
}
