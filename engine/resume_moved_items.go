package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that a command with for_each = [a, b, c] has run for a and b, and the user removes a from the list before resuming.
// The journal knows the items of a list by their indexes, or keys. It has b under key 1, but b now has key 0.
//
// This file finds the old key by the command's arguments, so that the resume uses b's result and does not run b twice.
// A pastCall is the task evaluated for one host and item, together with what the journal has recorded for that task.

// resultOfMovedItem finds the result of a command that has run under another key, before its for_each was edited.
func (w *pastWork) resultOfMovedItem(pc pastCall) (_ HostResult, found bool) {
	if pc.node.task.Items == nil || !pc.call.runs() || !pc.node.isImperative(pc.call.args) {
		return HostResult{}, false
	}
	oldKey, moved := w.oldKeyOfCommand(pc)
	if !moved {
		return HostResult{}, false
	}
	result := w.itemResult(pc.node, pc.host, &call{item: oldKey, args: pc.call.args}, pc.recorded)
	if !pc.node.outputsUsed() {
		return result, true
	}
	// Another item may have replaced the outputs that are stored under the old key.
	hasOwnOutputs := result.Outputs != cty.NilVal && w.storedArgumentsAre(pc, oldKey)
	return result, hasOwnOutputs
}

// oldKeyOfCommand finds the key under which the same command has run, by the digest of its arguments. Several items may
// have that command. If it ran as items 1 and 2 and is now items 0 and 1, then 1 has kept its key, and 0 is paired with 2.
func (w *pastWork) oldKeyOfCommand(pc pastCall) (oldKey string, moved bool) {
	digest := w.argumentsDigest(pc)
	oldKeys := slices.Clone(pc.recorded.ItemsByIdentity[digest])
	if len(oldKeys) == 0 || !w.isStillValid(pc.node, pc.host, pc.recorded.LastChange) {
		return "", false // The command has not run, or must run again anyway.
	}
	var newKeys []string
	for _, other := range w.callsOf(pc.node, pc.call.host, pc.scope.Results) {
		if !other.call.runs() || w.book.identities.Compare(digest, other.call.args) != identity.Same {
			continue
		}
		if kept := slices.Index(oldKeys, other.call.item); kept >= 0 {
			oldKeys = slices.Delete(oldKeys, kept, kept+1)
		} else {
			newKeys = append(newKeys, other.call.item)
		}
	}
	rank := slices.Index(newKeys, pc.call.item)
	if rank < 0 || rank >= len(oldKeys) {
		return "", false
	}
	return oldKeys[rank], true
}
