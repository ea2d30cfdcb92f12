package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A finished command may have prepared work that the resume repeats, and a later task may have reverted that preparation.
// In "stop the service, convert its data, start the service", the conversion must not be retried without the stop.
// This file finds such commands, so that the user is asked about them.
//
// The command is passed as pc, a task evaluated for one host and item. addPreparation calls failedBlockAfter,
// editedBlockAfter and changesAfterFailure. Each returns "" if there is no reason to ask. Any other string identifies the
// occasion, so that the user is asked only once about the same failure or edit. LastChange is a position in the journal, and
// StopsBefore counts how often the run had stopped by then.

// isDecidedByGuard reports whether a command's creates or unless condition showed that its work was still in effect
// when the run stopped.
func (w *pastWork) isDecidedByGuard(pc pastCall) bool {
	return footprintOf(pc.call.args).Reads != traits.Nothing && w.stateAtStop(pc.node, pc.work()) == progress.Intact
}

// failedBlockAfter identifies the failure of a later block that has cleaned up and is yet to start over, or returns "".
func (w *pastWork) failedBlockAfter(pc pastCall) string {
	latest := 0
	for key, stop := range w.awaitsRetry {
		if key.Host != pc.host && !pc.node.once() {
			continue
		}
		if later := w.b.byPath(key.Step); later.index > pc.node.index && later.place.Outermost() != pc.node.enclosing.Outermost() {
			latest = max(latest, stop)
		}
	}
	if latest <= w.StopsBefore(pc.recorded.LastChange) { // No block has failed since the command ran.
		return ""
	}
	return strconv.Itoa(latest)
}

// editedBlockAfter identifies a later finished task that runs again for an edit, although the tasks that clean up after it
// have run. The result is "" if there is none.
func (w *pastWork) editedBlockAfter(pc pastCall) string {
	if !w.edited {
		return ""
	}
	for _, later := range w.b.nodes[pc.node.index+1:] {
		if !later.isGeneral() || w.progressOf(later, pc.host).LastChange < pc.recorded.LastChange {
			continue
		}
		if !w.mayLackPreparation(later, pc) {
			continue
		}
		for _, other := range w.callsOf(later, pc.host, w.originalResults()) {
			if other.recorded.IsDone() && w.compareArguments(other) == identity.Different {
				return w.b.identities.Of(other.call.args, later.task.Sensitive)
			}
		}
	}
	return ""
}

// mayLackPreparation reports whether work after a task may have reverted what an earlier call has prepared for that task.
func (w *pastWork) mayLackPreparation(n *node, earlier pastCall) bool {
	host := earlier.host
	// A rescue or always section has run, or later tasks have reacted to the result of n.
	if w.mayBeReverted(n, host) || (n.keepsGoing() && w.lastReactionTo(n, host) > 0) {
		return true
	}
	// n lies between two commands, as in "stop, convert, start".
	hasRunCommand := func(m *node) bool {
		isCommand := m.isGeneral() && m.isUserTask() && !m.writesFiles()
		return isCommand && m.causesWork() && w.progressOf(m, host).HasMade("")
	}
	if n.isImperative(nil) && hasRunCommand(n) && slices.ContainsFunc(w.b.nodes[n.index+1:], hasRunCommand) {
		return true
	}
	// Both are in one block, in which a later task has changed more than a file.
	block := n.place.Outermost()
	return block == earlier.node.place.Outermost() && slices.ContainsFunc(w.blocks[block], func(later *node) bool {
		return later.index > n.index && !later.writesFiles() && w.hasChanged(later, host)
	})
}

// changesAfterFailure identifies a change that has followed a later failure which the resume retries. That change may have
// reverted the call, as the start of a service reverts its stop. The result is "" if there is no such change.
func (w *pastWork) changesAfterFailure(pc pastCall) string {
	if !w.failed[pc.host] {
		return ""
	}
	for _, later := range w.b.nodes[pc.node.index+1:] {
		if !w.retriesAfterFailure(later, pc.host) || !later.isUserTask() {
			continue
		}
		if position := w.lastReactionTo(later, pc.host); position > pc.recorded.LastChange {
			return strconv.Itoa(w.StopsBefore(position))
		}
	}
	return ""
}

// retriesAfterFailure reports whether a task runs again because it has failed, or an assertion on its result has.
func (w *pastWork) retriesAfterFailure(n *node, host string) bool {
	if w.progressOf(n, host).Ending == progress.Failed {
		return !w.shouldReplayFailure(n, host)
	}
	return w.failedCheckUses(n, host)
}

// lastReactionTo is the position of the last change that depended on a task's result, or of the last command that has run
// regardless of that result. It is 0 if there is neither.
func (w *pastWork) lastReactionTo(n *node, host string) (position int) {
	for _, later := range w.b.nodes[n.index+1:] {
		t := w.progressOf(later, host)
		if len(t.Made) == 0 || !later.causesWork() {
			continue
		}
		depends := later.task.Condition != "" && slices.Contains(w.b.usersOf(n), later)
		if depends || (n.keepsGoing() && later.isGeneral() && !later.writesFiles()) {
			position = max(position, t.LastChange)
		}
	}
	return position
}
