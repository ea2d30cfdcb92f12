package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// The user may edit the runbook or its source files before a resume. This file finds the finished work that an edit affects.
// It only reports facts, from which the resume decides whether to repeat the work or to ask (see historyOf).
//
// A call (pastCall) is a task evaluated for one host and item. The journal stores a digest of each call's arguments, called
// its identity. A call counts as edited if its present arguments have another identity. A block is a group of tasks with a
// rescue or always section, which may revert their work.

// compareArguments reports whether a call's present arguments equal those with which it last ran.
func (w *pastWork) compareArguments(pc pastCall) identity.Match {
	c := pc.call
	if pc.host != c.host && w.b.host(pc.host) != nil { // Another host has run this run_once task.
		c = pc.node.evaluate(w.e.scope(w.b, pc.node, w.b.host(pc.host), pc.scope.Item, pc.scope.Results), nil)
	}
	if !c.runs() {
		return identity.Unknown
	}
	match := w.b.identities.Compare(pc.recorded.Identities[c.item], c.args)
	// Arguments that use facts were evaluated again when the run stopped (w.Checks). Those count as unedited too.
	if match == identity.Same || w.b.identities.Compare(w.Checks[pc.work()].Identity, c.args) == identity.Same {
		return identity.Same
	}
	// older versions of pxrun recorded no identities
	if match == identity.Unknown && !pc.node.isImperative(c.args) && w.storedArgumentsAre(pc, c.item) {
		return identity.Same
	}
	return match
}

// storedArgumentsAre reports whether the stored outputs of an item came from the call's present arguments.
func (w *pastWork) storedArgumentsAre(pc pastCall, item string) bool {
	return w.e.loadStored(pc.node, approvedKey{pc.node.task.Path, pc.host, item}).Arguments == valueDigest(pc.call.args)
}

// hasEditedSource reports whether a local file that the call uses was edited. Config.Edited does not cover such files.
func (w *pastWork) hasEditedSource(pc pastCall) bool {
	return pc.call.runs() && identity.HasSource(pc.call.args) && !w.usesLostOutput(pc.node) && w.compareArguments(pc) == identity.Different
}

// hasEditedSources is hasEditedSource for the calls of a task that need no result.
func (w *pastWork) hasEditedSources(n *node) bool {
	return n.isGeneral() && slices.ContainsFunc(w.hostsOf[n.task.Path], func(host string) bool {
		return w.b.host(host) != nil && slices.ContainsFunc(w.callsOf(n, host, nil), w.hasEditedSource)
	})
}

// isBlockEdited reports whether a later task of the same block was edited, and needs what the block has cleaned up.
func (w *pastWork) isBlockEdited(pc pastCall) bool {
	return slices.ContainsFunc(w.blocks[pc.node.place.Outermost()], func(later *node) bool {
		if later.index <= pc.node.index || !later.isGeneral() || later.cleansUpAfter(pc.node) {
			return false
		}
		return slices.ContainsFunc(w.callsOf(later, pc.call.host, w.originalResults()), func(other pastCall) bool {
			changesHost := later.causesWork() && !isRead(footprintOf(other.call.args))
			needsEarlierWork := changesHost || other.recorded.Ending == progress.Failed
			return needsEarlierWork && w.compareArguments(other) == identity.Different
		})
	})
}

// isInFinishedBlock reports whether a command would run again without an earlier command of its block, although later work
// of that block may have reverted the earlier one. The block's rescue shows that these tasks belong together.
// In "stop, convert, start", an edited conversion would run without the stop.
func (w *pastWork) isInFinishedBlock(pc pastCall, fresh *freshChanges) bool {
	n := pc.node
	hasRescue := n.place.Rescuer() != nil
	if !hasRescue || !w.mayAsk(n) || !pc.isFinishedCommand() {
		return false
	}
	if w.mayBeReverted(n, pc.host) { // The block has cleaned up, which isBlockEdited handles.
		return false
	}
	staysFinished := func(earlier *node) bool {
		if earlier.index >= n.index || !earlier.isGeneral() || fresh.has(earlier, pc.host) {
			return false
		}
		return slices.ContainsFunc(w.callsOf(earlier, pc.host, w.originalResults()), func(other pastCall) bool {
			return other.isFinishedCommand() && other.recorded.LastChange < pc.recorded.LastChange && !w.isDecidedByGuard(other)
		})
	}
	mayHaveReverted := func(later *node) bool {
		return later.index > n.index && !later.writesFiles() && w.hasChanged(later, pc.host)
	}
	tasks := w.blocks[n.place.Outermost()]
	if w.callStartsOver(pc) {
		return false
	}
	return slices.ContainsFunc(tasks, staysFinished) && slices.ContainsFunc(tasks, mayHaveReverted)
}

// mayBeRenamed reports whether a command has run as another task, which no longer has that command. The tasks of a called
// runbook get other names when the call moves within its list.
func (w *pastWork) mayBeRenamed(pc pastCall) bool {
	if !w.edited || !pc.call.runs() || !pc.node.isUserTask() || !isUnguardedCommand(footprintOf(pc.call.args)) {
		return false
	}
	commandIdentity := w.b.identities.Of(pc.call.args, pc.node.task.Sensitive)
	if pc.recorded.Identities[pc.call.item] == commandIdentity {
		return false
	}
	mayHaveCommand := func(other pastCall) bool {
		return !other.call.runs() || w.b.identities.Compare(commandIdentity, other.call.args) == identity.Same
	}
	for step := range w.hostsOf {
		hasRunCommand := len(w.Tasks[progress.Key{Step: step, Host: pc.host}].MadeWith[commandIdentity]) > 0
		if step == pc.node.task.Path || !hasRunCommand {
			continue
		}
		if n := w.b.byPath(step); n == nil || !slices.ContainsFunc(w.callsOf(n, pc.host, nil), mayHaveCommand) {
			return true
		}
	}
	return false
}
