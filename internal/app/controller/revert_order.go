package controller

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
)

// inDrainOrder orders the pending undos of several runs that have drained the same node, for `pxrun release`.
//
// Undos are listed in the order of their changes, and run in reverse. If a hook makes a change before a drain, such as
// muting the monitoring, its undo must run after the node is back in service. With two runs A and B, the node is back
// only when the first drain is undone, so B's hook moves before that drain:
//
//	given:    hook A, drain A, hook B, drain B
//	returned: hook A, hook B, drain A, drain B
//
// All other undos keep their order.
func inDrainOrder(undos []event.Pending) (ordered []event.Pending) {
	for _, p := range undos {
		drainsNode := func(q event.Pending) bool { return isDrain(q) && q.Subject() == p.Subject() }
		ownDrain := func(q event.Pending) bool { return drainsNode(q) && q.Run == p.Run }
		// p precedes the drain of its own run if that drain exists, but the loop has not reached it yet.
		beforeOwnDrain := slices.ContainsFunc(undos, ownDrain) && !slices.ContainsFunc(ordered, ownDrain)
		ofHook := !isModuleUndo(p)
		if firstDrain := slices.IndexFunc(ordered, drainsNode); firstDrain >= 0 && ofHook && beforeOwnDrain {
			ordered = slices.Insert(ordered, firstDrain, p)
		} else {
			ordered = append(ordered, p)
		}
	}
	return ordered
}
