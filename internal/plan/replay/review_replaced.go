package replay

import "cmp"

// A recorded call of a Lua script is found by its address, which depends on its arguments. Suppose that the script has
// read the version 1.0 and run "install 1.0", and that the read now returns 1.1. A resume would take "install 1.1" for new
// work. This file recognises it as a replacement of the finished change, and can move the record to the new address.
//
// It compares the calls ("visits") of two dry runs, which execute the script without changes: r.predictedResume has the
// recorded results of reads, and the parameter dry has the new ones.

// replacedIn maps each change of a dry run to the finished change that it replaces.
func (r *reviewer) replacedIn(dry *dryRun) map[address]*pastCall {
	before, after := r.predictedResume.visitsByScope(), dry.visitsByScope()
	if len(before) != len(after) {
		return nil // the calls cannot be paired by their order
	}
	replaced := map[address]*pastCall{}
	for i, v := range after {
		old := before[i]
		a, b := r.descriptions[old.address], r.descriptions[v.address]
		samePlace := old.scope == v.scope && a.Function == b.Function && a.Machine == b.Machine
		bothAreChanges := old.replayed && old.record.Kind == ChangeDone && v.wouldChange
		notJustReordered := dry.reached[old.address] == nil && r.predictedResume.reached[v.address] == nil
		if samePlace && bothAreChanges && notJustReordered {
			// A write to a file that the user chose to keep may have no record at its own address.
			replaced[v.address] = cmp.Or(r.past.calls[old.address], old.record)
		}
	}
	return replaced
}

// skipReplacements records each replacement that dry has found as finished, so that the resume skips it.
func (r *reviewer) skipReplacements(dry *dryRun) {
	replaced := r.replacedIn(dry)
	for _, at := range dry.plannedChanges() {
		if old := replaced[at]; old != nil {
			r.moveRecordTo(at, old)
		}
	}
}

// moveRecordTo moves the record of the finished change old to the address at, so that the call there counts as finished.
func (r *reviewer) moveRecordTo(at address, old *pastCall) {
	copied := Entry{Kind: ChangeDone, Scope: at.scope, Key: at.key, Value: r.log.valueOf(old.Entry), Tasks: old.Tasks, Subject: old.Subject}
	storedOnController := old.File != "" // the copy must stay in the same place, which addDecisions cannot do
	r.decisions = append(r.decisions, pendingEntry{Entry: copied, private: storedOnController})
	invalidateOld := old.amendment(Invalidated, "") // nothing runs because of this, since the script no longer makes the old call
	// A later resume finds that 1.1 is not installed. This entry says that it never was, so nobody has reverted it.
	neverInEffect := Entry{Kind: AnswerAtStop, Scope: at.scope, Key: at.key, Value: NotInEffect}
	r.addDecisions(invalidateOld, neverInEffect)
}
