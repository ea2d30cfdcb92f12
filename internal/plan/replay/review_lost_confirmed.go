package replay

import (
	"slices"
	"strings"
)

// A resume may lack the result ("answer") that a read of a Lua script first returned, because it was secret or is stored
// on another controller. This file looks for proof that the read's present answer can stand in for it:
//   - If the first answer has a checksum, it must match. That is not always enough: in "read A, write B", finding A again
//     may mean that somebody has reverted the write, which the resume would skip.
//   - Without a checksum, a recorded call must have had the whole present answer in its arguments.
//
// The journal has only digests of arguments, so the use of an answer is found by experiment. A dry run executes the script
// without changes, on a variant of the answer in which every string is replaced, or made longer.
// A recorded call that the dry run then misses depends on the answer.

// isConfirmed reports whether the record shows that the present answer to a read is the first one.
func (r *reviewer) isConfirmed(c *pastCall) bool {
	firstChecksum := r.log.recordedChecksum(c.Entry)
	if firstChecksum == "" {
		return r.isQuotedByRecordedCall(c)
	}
	if firstChecksum != r.log.checksumOf(r.presentAnswer(c).ChecksumText) {
		return false
	}
	// There was no revert if nobody has intervened since a crash, or if the answer was still the same when the run stopped.
	if r.untouchedSinceCrash || firstChecksum == r.log.recordedChecksum(c.atStop) {
		return true
	}
	return r.isRevertHarmless(c)
}

// isRevertHarmless handles an answer that may be the same only because somebody has reverted the run's work. The recorded
// calls must depend on the answer, and the answer must not be a value that the script has saved to restore it later.
func (r *reviewer) isRevertHarmless(c *pastCall) bool {
	now := r.presentAnswer(c)
	// Other text also changes the outcome of a test such as "contains X". Longer text mostly changes only the calls that quote it.
	withOtherText := r.dryRunWithAnswer(c, now.WithOtherText)
	withLongerText := r.dryRunWithAnswer(c, now.WithLongerText)
	recordDependsOnAnswer := !withOtherText.hitScriptBug && len(r.callsMissedBy(withOtherText)) > 0
	recordUsesExactText := len(r.callsMissedBy(withLongerText)) > 0
	remainingWorkUsesExactText := !r.leavesSameWork(withLongerText)
	isSavedForLater := remainingWorkUsesExactText && !recordUsesExactText
	return recordDependsOnAnswer && !isSavedForLater
}

// isQuotedByRecordedCall reports whether a recorded call had the whole present answer in an argument. A part, such as one
// field of a table, proves nothing about the rest. Neither does a known secret, which the digest of a call omits.
func (r *reviewer) isQuotedByRecordedCall(c *pastCall) bool {
	now := r.presentAnswer(c)
	whole := strings.TrimSpace(now.SingleString)
	// If the script no longer makes one of its finished changes, the present answer may have led it another way.
	isDropped := func(later *pastCall) bool {
		return later.Scope == c.Scope && r.isFinishedChange(later) && !r.predictedResume.reaches(later)
	}
	if whole == "" || now.Secret || slices.ContainsFunc(r.laterChangesAffecting(c), isDropped) {
		return false
	}
	extended := r.dryRunWithAnswer(c, now.WithLongerText)
	if r.introducesError(extended) { // A failed dry run misses calls that do not use the answer.
		return false
	}
	return slices.ContainsFunc(r.callsMissedBy(extended), func(user *pastCall) bool {
		return slices.ContainsFunc(r.describe(user).Arguments, func(text string) bool { return strings.Contains(text, whole) })
	})
}
