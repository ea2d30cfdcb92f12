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
	// Question 3. A file that already has the new content counts as untouched, because writing it loses nothing.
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
		// When a failed block starts over, the resume drops the records of all its calls, so even the successful ones look failed.
		// But if the run has checked the call's file when it stopped, the call must have run.
		return pc.hasNoRecord() && w.wasCheckedAtStop(pc)
	default:
		return false
	}
}

// wasCheckedAtStop reports whether the run has looked at the call's file when it stopped. A killed run has not.
func (w *pastWork) wasCheckedAtStop(pc pastCall) bool {
	return w.stateAtStop(pc.node, pc.work()) != stateUndetermined
}

// findChangeOfFile answers question 2. It compares the file with one of two things:
//   - The content that the call wrote. This is right only if no later task of the run has edited the file.
//   - The fingerprint, a digest of the file that the run took when it stopped. A killed run has taken none.
func (w *pastWork) findChangeOfFile(ctx context.Context, pc pastCall, decision resume.Decision) fileFinding {
	if _, wasKept := w.choiceToKeepFile(pc); wasKept { // An earlier resume has already found the change.
		return fileChanged
	}
	// Without a fingerprint, use the written content even if a later task may have edited it, provided that the user can be
	// asked. A needless question is better than a lost repair.
	canAskAboutCall := decision.Reason == resume.Finished && pc.call.runs() && w.mayAsk(pc.node)
	prefersToAsk := canAskAboutCall && !w.wasCheckedAtStop(pc)

	original, isContentKnown := w.originalCall(pc) // This is the call with the arguments that it had in the run.
	if isContentKnown && (prefersToAsk || w.shouldBeInEffect(original)) {
		return w.compareFileWith(ctx, original)
	}
	return w.compareFingerprint(ctx, pc)
}

// compareFileWith plans a call. If the plan is empty (Intact), the file is as the call declares it.
func (w *pastWork) compareFileWith(ctx context.Context, pc pastCall) fileFinding {
	switch now := w.checkNow(ctx, pc); {
	case now.state == stateUndetermined:
		return fileUnknown
	case now.state == progress.Intact:
		return fileUntouched
	case now.onlyCreates:
		return fileMissing
	}
	return fileChanged
}
