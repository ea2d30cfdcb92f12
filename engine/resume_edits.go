package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
)

// Suppose that a task has run the script setup.sh, and the user edits the task or the script before resuming. This file
// notices such edits. The journal has a digest of the arguments and local files with which the task ran, called their identity,
// and the resume compares the present arguments with that identity.
//
// A pastCall is a task (node) for one host and item. Its field call has the present arguments, and recorded has the journal's data.

// compareArguments says whether the present arguments are those with which the call last ran: Same, Different or Unknown.
func (w *pastWork) compareArguments(pc pastCall) identity.Match {
	present := w.callOnOriginalHost(pc)
	if !present.runs() {
		return identity.Unknown
	}
	match := w.book.identities.Compare(pc.recorded.Identities[present.item], present.args)
	// The run has recorded a second identity when it stopped, because it may itself have changed a fact that the arguments use.
	atStop := w.Checks[pc.work()].Identity
	if match == identity.Same || w.book.identities.Compare(atStop, present.args) == identity.Same {
		return identity.Same
	}
	if match == identity.Unknown && w.matchesWithoutIdentity(pc, present) {
		return identity.Same
	}
	return match
}

// callOnOriginalHost returns the call as evaluated for the host that ran it. A run_once task may have another host by now.
func (w *pastWork) callOnOriginalHost(pc pastCall) *call {
	if !pc.ranOnOtherHost() || w.book.host(pc.host) == nil {
		return pc.call
	}
	scope := w.engine.scope(w.book, pc.node, w.book.host(pc.host), pc.scope.Item, pc.scope.Results)
	return pc.node.evaluate(scope, nil)
}

// matchesWithoutIdentity is the fallback for runs of older versions, which only stored a digest with the task's outputs. That
// digest does not cover local files and would miss an edited script, so it is not trusted for a command.
func (w *pastWork) matchesWithoutIdentity(pc pastCall, present *call) bool {
	if pc.isRead() && w.engine.loadStored(pc.node, pc.node.storageKey(pc.host, present.item)).LegacyDigest != "" {
		return true // To assume an edit would replace the first result without a question.
	}
	return !pc.node.isImperative(present.args) && w.storedArgumentsAre(pc, present.item)
}

// storedArgumentsAre reports whether the stored outputs of an item came from the call's present arguments.
func (w *pastWork) storedArgumentsAre(pc pastCall, item string) bool {
	return w.engine.loadStored(pc.node, pc.node.storageKey(pc.host, item)).Arguments == valueDigest(pc.call.args)
}

// hasEditedSource reports whether a call uses a local file, such as setup.sh, and has a different identity now. It is false if
// the call uses an earlier task's output that was lost and is produced again, because that too would explain the difference.
func (w *pastWork) hasEditedSource(pc pastCall) bool {
	usesLocalFile := pc.call.runs() && identity.HasSource(pc.call.args)
	return usesLocalFile && !w.usesRegeneratedOutput(pc.node) && w.compareArguments(pc) == identity.Different
}

// anyCallHasEditedSource applies hasEditedSource to all calls of a task that can be evaluated without the results of other tasks.
// Only the general-purpose modules, such as command and file, record identities.
func (w *pastWork) anyCallHasEditedSource(n *node) bool {
	return n.usesGeneralModule() && slices.ContainsFunc(w.recordedHosts[n.task.Path], func(host string) bool {
		return w.book.host(host) != nil && slices.ContainsFunc(w.callsOf(n, host, nil), w.hasEditedSource)
	})
}
