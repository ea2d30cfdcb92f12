package engine

import (
	"cmp"
	"context"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a run writes /etc/app.conf and then fails, and that a person repairs the file by hand. The resume must not
// silently overwrite that repair. This file finds out whether somebody else has changed a file since the run wrote it.
//
// There are two ways to tell. If no later task has touched the file, the task is planned with its original arguments, and an
// empty plan means "untouched". Otherwise the file is compared with its fingerprint, a digest that the run took when it stopped.
// A killed run has taken no fingerprints.
//
// Throughout, pc is the call that wrote the file: a task evaluated for one host and item. pc.recorded is its progress in the
// journal, and pc.call.runs() says that its arguments are known and its condition is true.

// fileFinding says what has happened to the file of a finished call, apart from the run's own changes.
type fileFinding int

const (
	// fileUnknown means that there is no evidence, or that the file did not need an inspection.
	fileUnknown fileFinding = iota
	fileUntouched
	// fileMissing means that writing the file destroys nothing. A reboot may have removed the file.
	fileMissing
	fileChanged
)

// inspectFile looks at a file that the resume is about to write again without the user's request. r says what the resume
// intends to do with the call, and fresh has the tasks that make new changes during this resume.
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

// repeatsFileTask reports whether a call that has succeeded may run again, although the user has not asked for that.
func (w *pastWork) repeatsFileTask(pc pastCall, r resumption) bool {
	switch r.decision.Reason {
	case resume.Finished, resume.FollowsChange, resume.CleanedUp, resume.OutputLost: // The user has no part in these reasons.
		return !r.skipped
	case resume.Edited:
		// This reason covers any difference in the arguments, including one that comes from a new result of another task.
		isCertainlyUsersEdit := w.runbookEdited && !w.book.argumentsUseResults(pc.node)
		return !isCertainlyUsersEdit
	case resume.Failed:
		return w.hasSucceededInFailedBlock(pc)
	default:
		return false
	}
}

// hasSucceededInFailedBlock recognises a call that only looks failed. When a failed block starts over, the resume drops the
// progress of all its calls. The state that the run has recorded at its stop remains, and shows that the call had run.
func (w *pastWork) hasSucceededInFailedBlock(pc pastCall) bool {
	return pc.hasNoRecord() && w.wasCheckedAtStop(pc)
}

// wasCheckedAtStop reports whether the run has recorded the call's state when it stopped. A killed run has not.
func (w *pastWork) wasCheckedAtStop(pc pastCall) bool {
	return w.stateAtStop(pc.node, pc.work()) != stateUndetermined
}

// findChangeOfFile compares a file with what the run has left, in one of the two ways.
func (w *pastWork) findChangeOfFile(ctx context.Context, pc pastCall, decision resume.Decision) fileFinding {
	// No comparison is needed if an earlier resume has found the file changed, and the user chose to keep it then.
	if _, wasKept := w.choiceToKeepFile(pc); wasKept {
		return fileChanged
	}
	prefersQuestion := w.asksForLackOfFingerprint(pc, decision)
	if original, found := w.originalCall(pc); found && (prefersQuestion || w.shouldBeInEffect(original)) {
		return w.compareFileWith(ctx, original)
	}
	return w.compareFingerprint(ctx, pc)
}

// asksForLackOfFingerprint reports whether a finished call has no fingerprint, and a person can be asked. The call is then
// planned even if a later task may have touched its file. That can cause a needless question, which is better than a lost repair.
func (w *pastWork) asksForLackOfFingerprint(pc pastCall, decision resume.Decision) bool {
	return decision.Reason == resume.Finished && pc.call.runs() && w.mayAsk(pc.node) && !w.wasCheckedAtStop(pc)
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

// hasOriginalFileArguments reports whether a call has the arguments with which it wrote its file. Both the journal and the
// fingerprint may have a digest of those arguments.
func (w *pastWork) hasOriginalFileArguments(pc pastCall) bool {
	match := w.compareArguments(pc)
	if match == identity.Unknown {
		fingerprint := w.Checks[pc.work()].File
		match = w.book.identities.Compare(fingerprint.Arguments, pc.call.args)
	}
	if match != identity.Unknown {
		return match == identity.Same
	}
	// Without a digest, rely on the fact that the same runbook and the same results of other tasks give the same arguments.
	resultsMayDiffer := pc.hasNoRecord() || w.usesLostOutput(pc.node)
	argumentsMayDiffer := w.runbookEdited || (resultsMayDiffer && w.book.argumentsUseResults(pc.node))
	return !argumentsMayDiffer
}

// shouldBeInEffect reports whether the run has left the file as the call declares it. A run checks that when it stops. After a
// killed run, it is true if the call has run and nothing later in the run can have touched the file.
func (w *pastWork) shouldBeInEffect(pc pastCall) bool {
	if atStop := w.stateAtStop(pc.node, pc.work()); atStop != stateUndetermined {
		return atStop == progress.Intact
	}
	hasRun := pc.recorded.HasMade(pc.call.item) || pc.recorded.Identities[pc.call.item] != ""
	return hasRun && !w.mayHaveAlteredFile(pc)
}

// mayHaveAlteredFile reports whether the run itself may have changed a call's file afterwards: in the task's after hook, in a
// later change, or for another item of the task's for_each.
func (w *pastWork) mayHaveAlteredFile(pc pastCall) bool {
	n := pc.node
	machine := n.actsOn(w.book, pc.host).Name
	file := n.readerOf(machine, footprintOf(pc.call.args)) // the machine and path, in a form that changes can be matched against
	finishedAt := cmp.Or(pc.recorded.MadeAt(pc.call.item), pc.recorded.End)
	isLater := func(change *certainty.Change) bool { return w.mayComeAfterCall(change, pc, finishedAt) }
	if n.task.After != nil || w.possibleChanges.Affecting(file, isLater) != nil {
		return true
	}
	for _, other := range w.callsOf(n, pc.host, pc.scope.Results) {
		isOtherBegunItem := other.call.item != pc.call.item && pc.recorded.BegunItems[other.call.item] && other.call.runs()
		if isOtherBegunItem && w.book.changeOf(n, pc.host, machine, footprintOf(other.call.args)).Affects(file) {
			return true
		}
	}
	return false
}

// mayComeAfterCall compares the positions of a change and a call in the journal. A change that the same task has made for
// another host always counts, because both hosts may delegate the task to one machine.
func (w *pastWork) mayComeAfterCall(change *certainty.Change, pc pastCall, callFinishedAt int) bool {
	task, forHost := w.book.nodes[change.Task], change.Subject
	if change.Task == pc.node.index {
		return forHost != pc.host
	}
	return w.progressOf(task, forHost).LastChange > callFinishedAt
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
