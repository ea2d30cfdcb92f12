package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A person may repair a file by hand after a run has failed, and the resume must not silently overwrite that repair.
// inspectFile finds out whether somebody else has changed the file of a call (a task evaluated for one host and item):
//
//  1. It looks only at a file that the resume would write again although nobody has asked for that.
//  2. It compares the file with what the run has left. If the call was the last to write the file, it plans the call with its
//     original arguments, and an empty plan means "untouched". Otherwise it uses the fingerprint: a digest of the file from
//     the time when the run stopped.
//  3. A changed file still counts as untouched if it has the content that the call wants now.
//
// pc.recorded is the call's progress in the journal, with a digest of its arguments (the identity). It is empty if the call
// is in a failed block that starts over. w.Checks has the states and fingerprints from the stop, also for such a call.

// fileFinding says what has happened to the file of a finished call, apart from the run's own changes.
type fileFinding int

const (
	// fileUnknown means that there is no evidence, or that the call does not write a file again.
	fileUnknown fileFinding = iota
	fileUntouched
	// fileMissing means that writing the file destroys nothing. A reboot may have removed the file.
	fileMissing
	fileChanged
)

// inspectFile takes the three steps. r is the resume's decision so far, and fresh has the tasks that make changes in this process.
func (w *pastWork) inspectFile(ctx context.Context, pc pastCall, r resumption, fresh *freshChanges) fileFinding {
	if !pc.node.managesFile() || pc.ranOnOtherHost() || !w.repeatsFileTask(pc, r) {
		return fileUnknown
	}
	if w.callStartsOver(pc) || w.isFileRewritten(pc, fresh) { // Overwriting the file is already decided.
		return fileUnknown
	}
	finding := w.findChangeOfFile(ctx, pc, r.decision)
	if finding == fileChanged && pc.call.runs() { // The file may already have the content that the call now wants.
		return w.compareFileWith(ctx, pc)
	}
	return finding
}

// repeatsFileTask reports whether a call that has succeeded may run again, although nobody has asked for that.
func (w *pastWork) repeatsFileTask(pc pastCall, r resumption) bool {
	switch r.decision.Reason {
	case resume.Finished, resume.FollowsChange, resume.CleanedUp, resume.OutputLost: // None of these is the user's request.
		return !r.skipped
	case resume.Edited: // The arguments differ. That is the user's request only if an edit is the sole possible cause.
		return !w.runbookEdited || w.book.argumentsUseResults(pc.node)
	case resume.Failed: // A call that has succeeded looks failed if its block starts over.
		return pc.hasNoRecord() && w.wasCheckedAtStop(pc)
	default:
		return false
	}
}

// wasCheckedAtStop reports whether the run has recorded the call's state when it stopped. A killed run has not.
func (w *pastWork) wasCheckedAtStop(pc pastCall) bool {
	return w.stateAtStop(pc.node, pc.work()) != stateUndetermined
}

// findChangeOfFile chooses the source of evidence, and compares the file with it.
func (w *pastWork) findChangeOfFile(ctx context.Context, pc pastCall, decision resume.Decision) fileFinding {
	// The file is known to be changed if the user once chose to keep it. The call gets here when that choice has expired.
	if _, wasKept := w.choiceToKeepFile(pc); wasKept {
		return fileChanged
	}
	// A killed run has left no fingerprint. If a person can be asked, a needless question is better than a lost repair.
	isFinished := decision.Reason == resume.Finished && pc.call.runs()
	asksOnAnyDifference := isFinished && w.mayAsk(pc.node) && !w.wasCheckedAtStop(pc)
	if original, found := w.originalCall(pc); found && (asksOnAnyDifference || w.shouldBeInEffect(original)) {
		return w.compareFileWith(ctx, original)
	}
	return w.compareFingerprint(ctx, pc)
}

// originalCall returns the call with the arguments that it had before the resume.
func (w *pastWork) originalCall(pc pastCall) (_ pastCall, found bool) {
	if !pc.call.runs() || w.compareArguments(pc) == identity.Different {
		// Evaluate the task again, with the results that earlier tasks had before the resume.
		pc.scope = w.engine.scope(w.book, pc.node, w.book.host(pc.host), pc.scope.Item, w.originalResults())
		pc.call = pc.node.evaluate(pc.scope, nil)
	}
	if !pc.call.runs() || pc.recorded.Ending == progress.Skipped {
		return pc, false
	}
	return pc, w.hasOriginalFileArguments(pc)
}

// hasOriginalFileArguments verifies a call's arguments by the identity in the journal, or else by that in the fingerprint.
func (w *pastWork) hasOriginalFileArguments(pc pastCall) bool {
	match := w.compareArguments(pc)
	if match == identity.Unknown {
		match = w.book.identities.Compare(w.Checks[pc.work()].File.Arguments, pc.call.args)
	}
	if match != identity.Unknown {
		return match == identity.Same
	}
	// No digest can confirm the arguments. They are the original ones if neither the runbook nor their inputs have changed.
	hasSameResults := !pc.hasNoRecord() && !w.usesLostOutput(pc.node)
	return !w.runbookEdited && (hasSameResults || !w.book.argumentsUseResults(pc.node))
}

// shouldBeInEffect reports whether the run has left the file as the call declares it.
func (w *pastWork) shouldBeInEffect(pc pastCall) bool {
	if atStop := w.stateAtStop(pc.node, pc.work()); atStop != stateUndetermined {
		return atStop == progress.Intact
	}
	hasRun := pc.recorded.HasMade(pc.call.item) || pc.recorded.Identities[pc.call.item] != ""
	return hasRun && !w.mayHaveAlteredFile(pc)
}

// mayHaveAlteredFile reports whether the run may have changed the file of a call after that call.
func (w *pastWork) mayHaveAlteredFile(pc pastCall) bool {
	n := pc.node
	machine := n.actsOn(w.book, pc.host).Name
	file := n.readerOf(machine, footprintOf(pc.call.args)) // the machine and path, in a form that changes can be matched against
	finishedAt := cmp.Or(pc.recorded.MadeAt(pc.call.item), pc.recorded.End)
	isLater := func(change *certainty.Change) bool {
		writer, forHost := w.book.nodes[change.Task], change.Subject
		if change.Task == n.index { // The same task may have written the file for another host, through delegation.
			return forHost != pc.host
		}
		return w.progressOf(writer, forHost).LastChange > finishedAt
	}
	hasAfterScript := n.task.After != nil
	if hasAfterScript || w.possibleChanges.Affecting(file, isLater) != nil {
		return true
	}
	// Another for_each item of the task may have written the same file.
	return slices.ContainsFunc(w.callsOf(n, pc.host, pc.scope.Results), func(other pastCall) bool {
		isOtherItem := other.call.item != pc.call.item && pc.recorded.BegunItems[other.call.item] && other.call.runs()
		return isOtherItem && w.book.changeOf(n, pc.host, machine, footprintOf(other.call.args)).Affects(file)
	})
}

// compareFileWith plans a call, to see whether its file has the declared state.
func (w *pastWork) compareFileWith(ctx context.Context, pc pastCall) fileFinding {
	switch now := w.engine.checkCall(ctx, w.book, pc.node, pc.call); {
	case now.state == stateUndetermined:
		return fileUnknown
	case now.state == progress.Intact:
		return fileUntouched
	case now.onlyCreates:
		return fileMissing
	}
	return fileChanged
}
