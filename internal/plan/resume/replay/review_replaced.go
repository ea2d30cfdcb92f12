package replay

import "cmp"

// Suppose that a Lua script has read the version 1.0, run "install 1.0", and failed later. At the resume, the read returns
// 1.1, so the script calls "install 1.1". The journal finds a call by an address that depends on its arguments, so this
// call looks like new work. In fact it is a replacement: the finished change with other arguments.
//
// This file finds replacements by comparing two dry runs, which execute the script without changing anything:
//
//	r.predictedResume, with the recorded results:  read 1.0, install 1.0 (already finished)
//	withNewReads, with the present results:        read 1.1, install 1.1 (would run)

// findReplacements maps the address of each replacement to the finished change that it replaces.
func (r answerReview) findReplacements(withNewReads *dryRun) map[address]*pastCall {
	// The calls are paired by their order within each scope, which is a step or a parallel item.
	oldCalls, newCalls := r.predictedResume.callsByScope(), withNewReads.callsByScope()
	if len(oldCalls) != len(newCalls) {
		return nil
	}
	replaced := map[address]*pastCall{}
	for i, newCall := range newCalls {
		oldCall := oldCalls[i]
		samePlace := r.differOnlyInArguments(oldCall, newCall)
		wasFinishedChange := oldCall.replayed && oldCall.record.Kind == ChangeDone
		onlyReordered := withNewReads.reached[oldCall.address] != nil || r.predictedResume.reached[newCall.address] != nil
		if samePlace && wasFinishedChange && newCall.wouldChange && !onlyReordered {
			// Prefer the call's own record. If it has none, take the record whose result the dry run has reused.
			replaced[newCall.address] = cmp.Or(r.past.calls[oldCall.address], oldCall.record)
		}
	}
	return replaced
}

func (r answerReview) differOnlyInArguments(oldCall, newCall *dryRunCall) bool {
	before, now := r.descriptions[oldCall.address], r.descriptions[newCall.address]
	return oldCall.scope == newCall.scope && before.Function == now.Function && before.Machine == now.Machine
}

// skipReplacements records each replacement as finished. In the example, the resume then skips "install 1.1".
func (r answerReview) skipReplacements(withNewReads *dryRun) {
	replaced := r.findReplacements(withNewReads)
	for _, at := range withNewReads.plannedChanges() {
		if old := replaced[at]; old != nil {
			r.moveRecordTo(at, old)
		}
	}
}

// moveRecordTo makes the call at a new address count as finished, in place of the finished change old. It adds three
// entries to r.decisions, the entries that the resume will append to the journal.
func (r *reviewer) moveRecordTo(at address, old *pastCall) {
	// 1. Copy the record. If the old result was private, that is, in a file on the controller, so is the copy.
	copied := Entry{Kind: ChangeDone, Scope: at.scope, Key: at.key, Value: r.log.valueOf(old.Entry), Tasks: old.Tasks, On: old.On}
	storedOnController := old.File != ""
	r.decisions = append(r.decisions, pendingEntry{Entry: copied, private: storedOnController})

	// 2. Retire the old record. The script no longer makes that call, so nothing runs again.
	r.addDecisions(old.amendment(Invalidated, ""))

	// 3. Note that 1.1 was never installed. Otherwise a later resume would conclude that somebody has removed it.
	r.addDecisions(Entry{Kind: AnswerAtStop, Scope: at.scope, Key: at.key, Value: NotInEffect})
}
