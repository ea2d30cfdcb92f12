package engine

import (
	"context"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a run writes /etc/app.conf and then fails, and that a person repairs the file by hand. The resume must not
// silently overwrite that repair. This file finds out whether it would, with three questions:
//
//  1. Might the resume write the file again, although the user has not asked for that?
//  2. Does the file differ from what the run has left?
//  3. Does it also differ from what the resume would write?
//
// Throughout, pc is the call that wrote the file: a task (pc.node), evaluated for one host and item.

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

// inspectFile asks the three questions. r says what the resume intends to do with the call, and fresh has the tasks that make
// new changes during this resume.
func (w *pastWork) inspectFile(ctx context.Context, pc pastCall, r resumption, fresh *freshChanges) fileFinding {
	// Question 1.
	if !pc.node.managesFile() || pc.ranOnOtherHost() || !w.repeatsFileTask(pc, r) {
		return fileUnknown
	}
	if isOverwriteDecided := w.callStartsOver(pc) || w.isFileRewritten(pc, fresh); isOverwriteDecided {
		return fileUnknown
	}
	// Question 2.
	finding := w.findChangeOfFile(ctx, pc, r.decision)
	if finding != fileChanged {
		return finding
	}
	// Question 3.
	if isNewContentKnown := pc.call.runs(); isNewContentKnown {
		return w.compareFileWith(ctx, pc)
	}
	return fileChanged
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
// records of all its calls. But if the run has checked the call's file when it stopped, the call must have run.
func (w *pastWork) hasSucceededInFailedBlock(pc pastCall) bool {
	return pc.hasNoRecord() && w.wasCheckedAtStop(pc)
}

// wasCheckedAtStop reports whether the run has looked at the call's file when it stopped. A killed run has not.
func (w *pastWork) wasCheckedAtStop(pc pastCall) bool {
	return w.stateAtStop(pc.node, pc.work()) != stateUndetermined
}

// findChangeOfFile compares the file with what the run has left. Normally that is what the call has written. But a later task of
// the run may have edited the file. Then only the fingerprint can tell, a digest of the file that the run took when it stopped.
func (w *pastWork) findChangeOfFile(ctx context.Context, pc pastCall, decision resume.Decision) fileFinding {
	if _, wasKept := w.choiceToKeepFile(pc); wasKept { // An earlier resume has already found the change.
		return fileChanged
	}
	toleratesFalseAlarm := w.toleratesFalseFileAlarm(pc, decision)
	original, found := w.originalCall(pc) // This is the call with the arguments that it had in the run.
	if !found {
		return w.compareFingerprint(ctx, pc)
	}
	if toleratesFalseAlarm || w.shouldBeInEffect(original) { // The latter says that no later task has edited the file.
		return w.compareFileWith(ctx, original)
	}
	return w.compareFingerprint(ctx, pc)
}

// toleratesFalseFileAlarm is true if a finished call has no fingerprint, and the user can be asked. A later task's edit may then
// be mistaken for a repair, because a needless question is better than a lost repair.
func (w *pastWork) toleratesFalseFileAlarm(pc pastCall, decision resume.Decision) bool {
	return decision.Reason == resume.Finished && pc.call.runs() && w.mayAsk(pc.node) && !w.wasCheckedAtStop(pc)
}

// compareFileWith plans a call. If the plan is empty (Intact), the file is as the call declares it.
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
