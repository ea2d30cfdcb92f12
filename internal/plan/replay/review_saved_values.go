package replay

// Suppose that a Lua script reads a setting, overwrites it, and fails before it has restored the setting. At the resume, the
// read gives another result, or "answer". But the script must restore the first answer, and not the present one. This file
// recognises reads that may have saved a value in this way.

// mayBeSavedValue reports whether the script may still need the first answer of the read c. dry is an execution of the script
// with the present answer, which has changed nothing.
func (r *reviewer) mayBeSavedValue(c *pastCall, dry *dryRun) bool {
	if dry.failed() {
		return false // The script rejects the present answer, and keeping the first one would hide that.
	}
	if r.hasAdjustedAnswer(c) {
		return false // The present answer was computed without the run's own changes, so the difference is somebody else's.
	}
	// A run repeats its reads when it stops, which shows whether it has changed their answers itself. Without that record,
	// any later change that the run has made on the same machine may have overwritten the value.
	if !r.hasAnswerAtStop(c) {
		return r.sharesMachineWithAny(c, r.laterChangesAffecting(c))
	}
	changedDuringRun := r.alsoShowsOwnChanges(c)
	return changedDuringRun && r.finishedCommandUsedAnswer(dry)
}

// finishedCommandUsedAnswer reports whether a finished command would get other arguments from the present answer. It has
// then used the first answer, for example as a date in a name.
func (r *reviewer) finishedCommandUsedAnswer(dry *dryRun) bool {
	for at := range r.replacedIn(dry) {
		if r.descriptions[at].IsCommand {
			return true
		}
	}
	return false
}
