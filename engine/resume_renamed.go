package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// Suppose that the task "backup" has run a command, and the user renames the task to "save" before resuming. The journal has
// nothing about "save", so the command looks new and would run twice. Reordering a loop that includes another runbook also
// renames tasks. This file suspects a rename if all of these hold:
//
//  1. The runbook was edited, and "save" would run a command of the user that has neither creates nor unless.
//  2. The journal does not have that command for "save". Commands are compared by identity, the digest of their arguments.
//  3. The journal has the command for another task, "backup", on the same host.
//  4. The runbook no longer has the command in "backup". Otherwise "save" is a copy of that task.

// mayBeRenamed checks these conditions for pc, which is a task (node) evaluated for one host and item.
func (w *pastWork) mayBeRenamed(pc pastCall) bool {
	if !w.runbookEdited || !pc.call.runs() || !pc.node.isUserTask() || !isUnguardedCommand(pc.footprint()) {
		return false
	}
	commandIdentity := w.argumentsDigest(pc)
	if pc.recorded.Identities[pc.call.item] == commandIdentity {
		return false
	}
	for step := range w.recordedHosts { // These are the paths of all tasks in the journal.
		hasRunCommand := len(w.Tasks[progress.Key{Step: step, Host: pc.host}].ItemsByIdentity[commandIdentity]) > 0
		if step != pc.node.task.Path && hasRunCommand && !w.mayStillHaveCommand(step, pc.host, commandIdentity) {
			return true
		}
	}
	return false
}

// mayStillHaveCommand is the opposite of condition 4. A call that is skipped or cannot be evaluated may have any command.
func (w *pastWork) mayStillHaveCommand(step, host, commandIdentity string) bool {
	n := w.book.byPath(step)
	return n != nil && slices.ContainsFunc(w.callsOf(n, host, nil), func(pc pastCall) bool {
		return !pc.call.runs() || w.book.identities.Compare(commandIdentity, pc.call.args) == identity.Same
	})
}
