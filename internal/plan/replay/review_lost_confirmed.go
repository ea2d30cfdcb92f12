package replay

import (
	"slices"
	"strings"
)

// A Lua script reads a file, overwrites it, and fails. Its resume needs what the read first returned, the "first answer".
// That answer is lost if it was secret, or is stored on another controller. The file can be read again, but this "present
// answer" may be the run's own work. This file decides whether the resume can use it without asking the user.
//
// Usually a checksum of the first answer decides. Where that is not enough, an experiment shows how the script uses the answer:
// the script gets an altered answer in a dry run, which changes nothing. That dry run "misses" a call in the journal if the
// script makes the call with the present answer (r.predictedResume), but not with the altered one. Such a call depends on the answer.

// isConfirmed reports whether the present answer to a read can stand in for its first answer.
func (r *reviewer) isConfirmed(read *pastCall) bool {
	firstChecksum := r.log.recordedChecksum(read.Entry)
	if firstChecksum == "" {
		return r.wasPassedToRecordedCall(read)
	}
	if firstChecksum != r.log.checksumOf(r.presentAnswer(read).ChecksumText) {
		return false
	}
	// The answers are equal. But perhaps the run did overwrite the data, and somebody has reverted that. This is ruled out if
	// nobody has intervened since a crash, or if the answer was also the same when the run stopped.
	if r.untouchedSinceCrash || firstChecksum == r.log.recordedChecksum(read.atStop) {
		return true
	}
	return r.isInputOfRecordedWork(read)
}

// isInputOfRecordedWork reports whether the script has used an answer for the calls in the journal, as opposed to keeping
// it for a change that it has yet to make. For example:
//
//	read a version, install that version      true: a recorded call depends on the answer
//	read a setting, overwrite it, restore it  false: the text is saved for work that is still to come
//
// In the second case the user must be asked, because the resume would skip a write that may have been reverted.
func (r *reviewer) isInputOfRecordedWork(read *pastCall) bool {
	present := r.presentAnswer(read)

	// A wholly different text affects any use of the answer, including a test such as "contains X".
	withOtherText := r.dryRunWithAnswer(read, present.WithOtherText)
	// A longer text still passes such a test, so it mostly affects only the calls that get the text as an argument.
	withLongerText := r.dryRunWithAnswer(read, present.WithLongerText)

	affectsRecordedCalls := !withOtherText.hitScriptBug && len(r.callsMissedBy(withOtherText)) > 0
	isPassedToRecordedCall := len(r.callsMissedBy(withLongerText)) > 0
	isPassedToFutureChange := !r.plansIdenticalChanges(withLongerText)
	isSavedForLater := isPassedToFutureChange && !isPassedToRecordedCall
	return affectsRecordedCalls && !isSavedForLater
}

// wasPassedToRecordedCall confirms an answer that has no checksum. The journal has a digest of each call's arguments. If the
// script passes the whole present answer to a call, and that call still has its recorded digest, the answer is unchanged.
func (r *reviewer) wasPassedToRecordedCall(read *pastCall) bool {
	present := r.presentAnswer(read)
	text := strings.TrimSpace(present.SingleString)
	// The answer must be a single string, because one field of a table proves nothing about the rest. It must not be a known
	// secret, because digests omit those.
	if text == "" || present.Secret {
		return false
	}
	if r.omitsFinishedChangeAfter(read) {
		return false
	}
	// Lengthening the text alters the digest of each call that gets it, so the dry run misses those calls.
	withLongerText := r.dryRunWithAnswer(read, present.WithLongerText)
	if r.introducesError(withLongerText) { // A failed dry run also misses calls that do not use the answer.
		return false
	}
	for _, dependent := range r.callsMissedBy(withLongerText) {
		if slices.ContainsFunc(r.describe(dependent).Arguments, func(argument string) bool { return strings.Contains(argument, text) }) {
			return true
		}
	}
	return false
}

// omitsFinishedChangeAfter reports whether the script no longer reaches a change that it made to the data after reading it.
// That suggests that the present answer has led the script another way.
func (r *reviewer) omitsFinishedChangeAfter(read *pastCall) bool {
	return slices.ContainsFunc(r.laterChangesAffecting(read), func(change *pastCall) bool {
		return change.Scope == read.Scope && r.isFinishedChange(change) && !r.predictedResume.reaches(change)
	})
}
