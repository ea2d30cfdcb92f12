package replay

// A resume may find that a read of a Lua script gives another result, or "answer", than it did at first. The script may still
// need the first answer if the run itself has overwritten the value. This file recognises two such cases:
//
//  1. The script reads a limit of 100, lowers it to 10, and is killed. The resume must restore 100, and not 10.
//  2. The script reads the version v1, runs "backup v1", installs v2, and fails. Even if somebody has installed v3 since, the
//     backup is still named v1.
//
// A read has up to three answers: the first (v1), the answer at the stop (v2), and the present one (v3). A run that fails
// repeats its reads to record the answers at the stop. A run that is killed cannot do so.

// mayNeedFirstAnswer reports whether one of the cases applies. withPresentAnswer is a dry run of the script in which the
// read has returned its present answer.
func (r *reviewer) mayNeedFirstAnswer(read *pastCall, withPresentAnswer *dryRun) bool {
	switch {
	case withPresentAnswer.failed(): // The script rejects the present answer, and keeping the first one would hide that.
		return false
	case r.hasAdjustedAnswer(read): // Such an answer, like a list of guests, was updated only with other people's changes.
		return false
	case !r.hasAnswerAtStop(read): // Case 1. Any change that the run made after the read may have overwritten the value.
		return r.sharesMachineWithAny(read, r.laterChangesAffecting(read))
	}
	// Case 2. The answer at the stop (v2) shows that the value has changed during the run.
	return r.hasChangedDuringRun(read) && r.finishedCommandUsedAnswer(withPresentAnswer)
}

// finishedCommandUsedAnswer reports whether a new command, such as "backup v3", would take the place of a finished one.
func (r *reviewer) finishedCommandUsedAnswer(withPresentAnswer *dryRun) bool {
	for newCall := range r.findReplacements(withPresentAnswer) {
		if r.descriptions[newCall].IsCommand {
			return true
		}
	}
	return false
}
