package engine

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A person may have repaired a managed file since the run stopped, so a resume asks before it writes that file again.
// This file applies the user's choice, and resume_files_inspect.go finds the changed files.
//
// A call (pastCall) is the file's task, evaluated for one host and item. The choice is stored in the journal as a
// progress.Choice: resume.Skip keeps the person's file, and resume.StartOver overwrites it.

// changedFilePrefix starts the progress.Choice.Label of a choice about a changed file. A digest of the task's
// arguments follows, if they were known.
const changedFilePrefix = "file "

// decideOnFile applies the user's choice to keep or overwrite a changed file, or marks the call as needing that
// choice. Only the planner calls it. The run follows the recorded choice.
func (w *pastWork) decideOnFile(pc pastCall) resumption {
	decision := resume.Decide(resume.History{Finished: true, WorkReverted: true}, w.engine.cfg.OnDoubt)
	if decision.Action != resume.Ask {
		w.addChoice(progress.Choice{Work: pc.work(), Decision: decision, Label: w.fileQuestionLabel(pc)})
	}
	return w.repeatOrSkipCall(pc, decision)
}

// fileQuestionLabel ties a choice to the task's present arguments, so that a later edit of the task can be detected.
func (w *pastWork) fileQuestionLabel(pc pastCall) string {
	if !pc.call.runs() {
		return changedFilePrefix
	}
	return changedFilePrefix + w.argumentsDigest(pc)
}

// choiceToKeepFile finds the newest choice about the call's file, if that was to keep it and the run has not written it since.
func (w *pastWork) choiceToKeepFile(pc pastCall) (_ progress.Choice, found bool) {
	for _, c := range slices.Backward(w.listChoices()) {
		if c.Work == pc.work() && strings.HasPrefix(c.Label, changedFilePrefix) {
			isAfterLastWrite := c.Position > pc.recorded.MadeAt(pc.call.item) // Both are positions in the journal.
			return c, c.Action == resume.Skip && isAfterLastWrite
		}
	}
	return progress.Choice{}, false
}

// keepsFile reports whether somebody has chosen to keep a changed file. The choice holds in later resumes, until the task
// is edited or starts over.
func (w *pastWork) keepsFile(pc pastCall, fresh *freshChanges) bool {
	choice, found := w.choiceToKeepFile(pc)
	if conditionIsFalse := pc.call.skip != ""; !found || conditionIsFalse {
		return false
	}
	return w.coversArguments(choice, pc) && !w.startsOver(pc.node, pc.host, choice.Position) && !w.isFileRewritten(pc, fresh)
}

// coversArguments reports whether the task is unedited since a choice about its file. New results are not an edit.
func (w *pastWork) coversArguments(choice progress.Choice, pc pastCall) bool {
	match := identity.Unknown
	if pc.call.runs() {
		match = w.book.identities.Compare(strings.TrimPrefix(choice.Label, changedFilePrefix), pc.call.args)
	}
	if match == identity.Same || choice.Position == positionOfThisProcess {
		return true
	}
	if runbookWasEdited := w.engine.cfg.Edited; runbookWasEdited {
		return false
	}
	// With the same runbook, a proven difference comes from another task's result, or else from an edited source file.
	return match == identity.Unknown || w.book.argumentsUseResults(pc.node)
}

// isFileRewritten reports whether an earlier task writes the call's file in this process.
func (w *pastWork) isFileRewritten(pc pastCall, fresh *freshChanges) bool {
	return slices.ContainsFunc(w.book.nodes[:pc.node.index], func(earlier *node) bool {
		return fresh.has(earlier, pc.host) && w.writeSameFile(earlier, pc.node, pc.host)
	})
}

// HasEarlierChange implements ability.Resumed. The file modules use it to save a copy of a file that they write again.
func (t *target) HasEarlierChange(matches func(id string) bool) bool {
	past := t.e.cfg.Past
	return past != nil && slices.ContainsFunc(past.Progress, func(entry progress.Entry) bool {
		return entry.Kind == progress.Began && matches(entry.Change)
	})
}

// RepeatsWork implements ability.Resumed. The file module uses it to save a copy of a path that it removes again.
func (t *target) RepeatsWork(changeID string) bool {
	if t.b.repeatsCall { // An edit of the Lua script may have given the task another path.
		return true
	}
	past := t.e.cfg.Past
	return past != nil && slices.ContainsFunc(past.Progress, func(entry progress.Entry) bool {
		if entry.Step != t.n.task.Path {
			return false
		}
		if entry.Kind == progress.Began { // In a loop, the recorded ID ends with "[ITEM]".
			return entry.Change == changeID || strings.HasPrefix(entry.Change, changeID+"[")
		}
		return entry.Kind == progress.Completed && (entry.Host == t.Host().Name || t.n.once())
	})
}
