package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// Suppose that the task "backup" has run a command, and the user renames the task to "save" before resuming. The journal has
// nothing about "save", so the command looks new and would run twice. Reordering a loop that includes another runbook also
// renames tasks. This file recognises such a command by its identity, which is the digest of its arguments.

// mayBeRenamed reports whether another task has run the command of pc, and no longer has that command. It ignores a command
// that is guarded by creates or unless.
func (w *pastWork) mayBeRenamed(pc pastCall) bool {
	if !w.runbookEdited || !pc.call.runs() || !pc.node.isUserTask() || !isUnguardedCommand(footprintOf(pc.call.args)) {
		return false
	}
	commandIdentity := w.argumentsDigest(pc)
	if pc.recorded.Identities[pc.call.item] == commandIdentity {
		return false
	}
	for step := range w.hostsOf { // These are the paths of all tasks in the journal.
		hasRunCommand := len(w.Tasks[progress.Key{Step: step, Host: pc.host}].ItemsByIdentity[commandIdentity]) > 0
		if step != pc.node.task.Path && hasRunCommand && !w.mayStillHaveCommand(step, pc.host, commandIdentity) {
			return true
		}
	}
	return false
}

// mayStillHaveCommand reports whether a task of the edited runbook has the command, or has arguments that are not known.
func (w *pastWork) mayStillHaveCommand(step, host, commandIdentity string) bool {
	n := w.book.byPath(step)
	return n != nil && slices.ContainsFunc(w.callsOf(n, host, nil), func(pc pastCall) bool {
		return !pc.call.runs() || w.book.identities.Compare(commandIdentity, pc.call.args) == identity.Same
	})
}
