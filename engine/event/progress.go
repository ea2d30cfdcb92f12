package event

import (
	"cmp"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// A Folding reads the events of a journal in order, and builds the History f.h. This file fills History.Progress, from which a
// resume learns how far each task got on each host. f.open has the changes that have begun and not ended, and f.pending has
// the undos that have yet to run. A task's hooks are the scripts that run before and after it.

// addProgress adds the entry for one event, if the event says something about this run's progress. A run can also execute an
// undo that another run has left. The event's field Of then names that run, and the event is ignored.
func (f *Folding) addProgress(e Event) {
	entry := progress.Entry{Step: e.Step, Host: e.Host}
	switch b := e.Body.(type) {
	case StepStarted:
		f.noteStart(e.Step, b)
		return
	case RunDone:
		entry.Kind = progress.RunEnded
	case progress.Checked:
		entry = progress.Entry{Kind: progress.WorkChecked, Checked: &b}
	case progress.Chosen:
		entry = progress.Entry{Kind: progress.ResumeChosen, Chosen: &b}
	case UndoRegistered:
		if belongsToTaskHook(b.Undo) { // Only the hook's change is temporary, and not the task's own work.
			return
		}
		entry.Kind = progress.Temporary
		if origin := b.Undo.Origin; origin != nil {
			// A temporary change can end without an event in two cases. A Renewed change expires when no process renews it.
			// Without RecordsStart, the undo comes from an older version of pxrun, which did not write undo.Started.
			entry.Renewed = origin.Renewed
			entry.MayHaveEnded = origin.Renewed || !origin.RecordsStart
		}
	case undo.Started:
		if cmp.Or(b.Of, e.Run) == e.Run {
			f.h.revertProgress(f.pending[undoKey{e.Host, b.ID}])
		}
		return
	case UndoDone: // Older journals lack undo.Started. ByChange means that a later change has made the undo unnecessary.
		if hasRun := !b.ByChange && cmp.Or(b.Of, e.Run) == e.Run; hasRun {
			f.h.revertProgress(f.pending[undoKey{e.Host, b.ID}])
		}
		return
	case ChangeStarted:
		entry = progress.Entry{Kind: progress.Began, Step: e.Step, Host: cmp.Or(b.For, e.Host), Change: b.Change.ID, Identities: b.Identities}
		// Progress belongs to the host for which the task runs (For). ChangeDone lacks that host, so remember it.
		if f.subjects == nil {
			f.subjects = map[changeKey]string{}
		}
		f.subjects[changeKey{e.Step, e.Host, b.Change.ID}] = entry.Host
	case ChangeDone:
		key := changeKey{e.Step, e.Host, b.ID}
		entry = progress.Entry{Kind: progress.Made, Step: e.Step, Host: f.subjects[key], Change: b.ID}
		delete(f.subjects, key)
		switch {
		case b.Error != "":
			entry.Kind = progress.NotMade
		case f.open[key].Change.Hook == module.Before: // Its success must not pass for that of the task's own change.
			return
		case b.Unchanged:
			entry.Kind = progress.Unchanged
		}
	case HostDone:
		if f.planning && !f.applying[e.Step] { // a plan that fails says nothing about the work that was done before it
			return
		}
		entry.Kind = endingOf(b.Status)
		entry.Identities = b.Identities
		entry.Checksums = b.Checksums
		if b.Status == Failed || b.Status == Refused {
			entry.Failure = b.Error
			entry.Handled = b.Handled != ""
		}
	default:
		return
	}
	f.h.Progress = append(f.h.Progress, entry)
}

// noteStart notes whether a task is only being planned. A script with parallel calls can plan one task while another one runs.
func (f *Folding) noteStart(path string, started StepStarted) {
	f.planning = started.Planning
	if isScript := len(f.h.Calls) > 0; !isScript {
		return
	}
	if f.applying == nil {
		f.applying = map[string]bool{}
	}
	f.applying[path] = !started.Planning
}

// belongsToTaskHook reports whether an undo comes from the before or after script of a task.
func belongsToTaskHook(u module.Undo) bool { return u.Origin != nil && u.Origin.Hook != "" }

// revertProgress notes that the undo p has begun. The kind of the entry depends on who has registered p:
//   - The task's own script: Undone, or UndoneAlways for an `always` undo, which also runs after a success.
//   - A hook: Reverted, because p may revert the task's work too, as the rollback of a snapshot does.
//
// There is no entry if p is a hook's `always` undo, or is the after hook itself. Both also run after a success, so they cannot
// be meant to revert the task's work.
func (h *History) revertProgress(p Pending) {
	origin := p.Undo.Origin
	if origin == nil || origin.Kind == undo.AfterHook {
		return
	}
	entry := progress.Entry{Kind: progress.Undone, Step: p.Step, Host: origin.Host, Item: origin.Item}
	switch {
	case belongsToTaskHook(p.Undo) && origin.Always:
		return
	case belongsToTaskHook(p.Undo):
		entry.Kind = progress.Reverted
	case origin.Always:
		entry.Kind = progress.UndoneAlways
	}
	h.Progress = append(h.Progress, entry)
}

func endingOf(s Status) progress.Kind {
	switch s {
	case OK, Changed:
		return progress.Completed
	case Skipped:
		return progress.Skipped
	default:
		return progress.Failed
	}
}
