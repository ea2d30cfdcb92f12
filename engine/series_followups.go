package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A Lua script calls an HCL runbook, which changes a config file and fails before the follow-up task that restarts the service.
// The retry of that call finds the file correct, but must still run the restart. An HCL run keeps notes on the hosts for this
// purpose (see followups_notes.go). A script's call keeps the same notes in the script's log, where only its own retry finds them.

// loadFollowUpsOfCall prepares the follow-ups of the runbook b, which a script has called.
//
// b.followUps lists the follow-ups of each source task: in the example, the restart for the task that writes the file. A source
// with an after hook also appears in its own list. This function removes those entries, and the sources in built-in runbooks
// and hooks.
//
// It then loads the notes of the call's earlier attempts, with their for_each keys updated to the present items. These notes
// have no files on a host to clean up, so storeLoadedNotes gets an empty host and a nil list for the cleanup.
func (e *Engine) loadFollowUpsOfCall(b *book) {
	followers := b.followUps.followers // by the path of the task that they follow
	if isRecorded := b.scriptCall != nil; !isRecorded {
		clear(followers)
		return
	}
	for path, tasks := range followers {
		source := b.byPath(path)
		isAfterHook := func(n *node) bool { return n == source } // The journal already records whether such a hook is due.
		followers[path] = slices.DeleteFunc(tasks, isAfterHook)
		if source == nil || !source.isUserTask() || len(followers[path]) == 0 {
			delete(followers, path)
		}
	}
	notes, _ := b.renumberItems(followup.WithoutWithdrawn(b.scriptCall.FollowUpNotes()))
	e.storeLoadedNotes(b.followUps, "", nil, notes)
}
