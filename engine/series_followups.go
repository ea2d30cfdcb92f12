package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A Lua script calls an HCL runbook, which changes a config file and fails before the follow-up task that restarts the service.
// The retry of that call finds the file correct, but must still run the restart. An HCL run keeps notes on the hosts for this
// purpose (see followups_notes.go). A script's call keeps the same notes in the script's log, where only its own retry finds them.

// loadFollowUpsOfCall prunes b.followUps to the follow-ups of the user's own tasks, and loads the notes of the call's earlier attempts.
// A task that is listed as its own follower stands for its after hook.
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
