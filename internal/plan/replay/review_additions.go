package replay

import (
	"maps"
	"slices"
)

// Before a Lua runbook is resumed, the user may insert a change among those that are already finished. The finished
// work on the same machine is then in doubt, and the user is asked about it:
//  1. Later changes may have to follow the new one, as a restart follows a new configuration file.
//  2. If there are such changes, a new command may also need earlier commands again. A copy that is inserted into
//     "mount, unmount" needs the mount.
//
// The input is a dry run, which has executed the edited script without changes.

// reviewAdditions finds the inserted changes, and puts the work around them in doubt.
func (r *reviewer) reviewAdditions(dry *dryRun) {
	if !r.cfg.Edited {
		return
	}
	editedCalls := slices.Collect(maps.Values(r.findEdits(dry)))
	// After a call that runs again, a new call may be due to the new result instead of the edit, so it does not count as inserted.
	// hasNewResults tracks this separately for each item of parallel(). The code outside parallel() has the key "".
	hasNewResults := map[string]bool{}
	for i, v := range dry.calls {
		item := r.past.itemAround(v.scope)
		switch {
		case r.wasMadeBefore(v.address):
			hasNewResults[item] = hasNewResults[item] || !v.replayed
		case slices.Contains(editedCalls, v.address):
			hasNewResults[item] = true
		case v.wouldChange && !hasNewResults[item]:
			r.markWorkAround(v, dry.calls[:i], dry.calls[i+1:])
		}
	}
}

// markWorkAround applies the two rules to one inserted change.
func (r *reviewer) markWorkAround(added *dryRunCall, earlier, later []*dryRunCall) {
	description := r.descriptions[added.address]
	followers := r.replayedChangesOn(description.Machine, later)
	for _, c := range followers {
		c.facts.MayFollow = true
	}
	if len(followers) == 0 || !description.IsCommand {
		return
	}
	for _, c := range r.replayedChangesOn(description.Machine, earlier) {
		if r.describe(c).IsCommand && r.past.isInStepOf(added.scope, c.Scope) {
			c.facts.MayHavePrepared = true
		}
	}
}

// replayedChangesOn returns the finished changes of a machine among calls, if the resume would not make them again.
func (r *reviewer) replayedChangesOn(machine Subject, calls []*dryRunCall) (changes []*pastCall) {
	for _, v := range calls {
		c := r.past.calls[v.address] // nil for a new call, or new content for a file that the user chose to keep
		if c != nil && v.replayed && r.isFinishedChange(c) && machine.mayAlter(r.machineOf(c)) {
			changes = append(changes, c)
		}
	}
	return changes
}
