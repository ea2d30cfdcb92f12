package engine

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a run writes /etc/app.conf and then fails, and that a person repairs the file by hand. A resume asks before it
// writes the file again. This file stores the user's choice in the journal: resume.Skip keeps the person's file, and
// resume.StartOver overwrites it.
//
// A choice to keep the file also holds in later resumes, until one of these things happens:
//
//  1. The run writes the file after all.
//  2. The user edits the task.
//  3. The user starts over at this task or an earlier one.
//  4. An earlier task writes the same file during this resume.
//
// In all functions, pc is the file's task, evaluated for one host and item.

// changedFilePrefix starts the doubt ID of a choice about a changed file.
const changedFilePrefix = "file "

// decideOnFile applies the user's choice to keep or overwrite a changed file, or marks the call as needing that
// choice. Only the planner calls it. The run follows the recorded choice.
func (w *pastWork) decideOnFile(pc pastCall) resumption {
	decision := resume.Decide(resume.History{Finished: true, WorkReverted: true}, w.engine.cfg.OnDoubt)
	w.choose(pc, decision, w.doubtIDOfChangedFile(pc))
	return w.repeatOrSkipCall(pc, decision)
}

// doubtIDOfChangedFile returns the doubt ID for a choice. It includes a digest of the task's arguments, which reveals a later edit.
func (w *pastWork) doubtIDOfChangedFile(pc pastCall) string {
	if hasArguments := pc.call.runs(); !hasArguments {
		return changedFilePrefix
	}
	return changedFilePrefix + w.argumentsDigest(pc)
}

// keepsFile reports whether a choice to keep the file still holds. fresh has the tasks that make a change in this resume.
func (w *pastWork) keepsFile(pc pastCall, fresh *freshChanges) bool {
	choice, found := w.choiceToKeepFile(pc)
	if conditionIsFalse := pc.call.skip != ""; !found || conditionIsFalse {
		return false
	}
	return !w.wasTaskEditedSince(choice, pc) && !w.startsOver(pc.node, pc.host, choice.Position) && !w.isFileRewritten(pc, fresh)
}

// choiceToKeepFile finds the newest choice about the call's file, if that was to keep it and the run has not written it since.
func (w *pastWork) choiceToKeepFile(pc pastCall) (_ progress.Choice, found bool) {
	for _, c := range slices.Backward(w.listChoices()) {
		if c.Work == pc.work() && strings.HasPrefix(c.Occasion, changedFilePrefix) {
			isAfterLastWrite := c.Position > pc.recorded.MadeAt(pc.call.item) // Both are positions in the journal.
			return c, c.Action == resume.Skip && isAfterLastWrite
		}
	}
	return progress.Choice{}, false
}

// wasTaskEditedSince compares the task's arguments with the digest in the doubt ID of a choice.
func (w *pastWork) wasTaskEditedSince(choice progress.Choice, pc pastCall) bool {
	comparison := identity.Unknown
	if hasArguments := pc.call.runs(); hasArguments {
		digest := strings.TrimPrefix(choice.Occasion, changedFilePrefix)
		comparison = w.book.identities.Compare(digest, pc.call.args)
	}
	wasChosenJustNow := choice.Position == positionOfThisProcess
	if comparison == identity.Same || wasChosenJustNow {
		return false
	}
	if runbookWasEdited := w.engine.cfg.Edited; runbookWasEdited {
		return true
	}
	if comparison == identity.Unknown {
		return false
	}
	// The runbook is the same, yet the arguments differ. Unless a new result of another task can explain that, somebody has
	// edited a source file of the task.
	return !w.book.argumentsUseResults(pc.node)
}

// isFileRewritten reports whether an earlier task writes the call's file in this process.
func (w *pastWork) isFileRewritten(pc pastCall, fresh *freshChanges) bool {
	return slices.ContainsFunc(w.book.nodes[:pc.node.index], func(earlier *node) bool {
		return fresh.has(earlier, pc.host) && w.writeSameFile(earlier, pc.node, pc.host)
	})
}
