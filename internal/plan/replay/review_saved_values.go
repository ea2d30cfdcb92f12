package replay

// A resume may find that a read of a Lua script gives another result, or "answer", than it did at first. The script may still
// need the first answer if the run itself has overwritten the value. This file recognises two such cases:
//
//  1. The script reads a limit of 100, lowers it to 10, and is killed. The resume must restore 100, and not 10.
//  2. The script reads the version v1, runs "backup v1", installs v2, and fails. Even if somebody has installed v3 since, the
//     backup is still named v1.

// mayNeedFirstAnswer reports whether one of the cases applies. withPresentAnswer is an execution of the script that has made no
// changes, and in which the read has returned its present answer.
func (r *reviewer) mayNeedFirstAnswer(read *pastCall, withPresentAnswer *dryRun) bool {
	switch {
	case withPresentAnswer.failed(): // The script rejects the present answer, and keeping the first one would hide that.
		return false
	case r.hasAdjustedAnswer(read): // The present answer leaves out the run's own changes, so the difference is somebody else's.
		return false
	case !r.hasAnswerAtStop(read): // Case 1. The run has not recorded what it left, so any later change may be the cause.
		return r.sharesMachineWithAny(read, r.laterChangesAffecting(read))
	}
	// Case 2. The run has repeated the read when it stopped, and has recorded v2.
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
