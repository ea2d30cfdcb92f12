package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// Suppose that a run has written /etc/app.conf and then failed. To see whether a person has edited the file since, the resume
// can plan the same task again: an empty plan means that nobody has. That test is valid only under two conditions:
//
//  1. The task has the same arguments as in the run (originalCall).
//  2. The run itself has not edited the file afterwards (shouldBeInEffect).
//
// Throughout, pc is the call that wrote the file: a task (pc.node), evaluated for one host and item. pc.recorded is its progress
// in the journal, and pc.call.runs() says that its arguments are known and its condition is true.

// originalCall returns the call with the arguments that it had in the run. The journal has at most a digest of them, so they
// must be computed again. found is false if that fails.
func (w *pastWork) originalCall(pc pastCall) (_ pastCall, found bool) {
	if !pc.call.runs() || w.compareArguments(pc) == identity.Different {
		// Evaluate the task again, with the results that earlier tasks had before the resume.
		pc.scope = w.engine.scope(w.book, pc.node, w.book.host(pc.host), pc.scope.Item, w.originalResults())
		pc.call = pc.node.evaluate(pc.scope, nil)
	}
	if !pc.call.runs() || pc.recorded.Ending == progress.Skipped {
		return pc, false
	}
	return pc, w.hasOriginalFileArguments(pc)
}

// hasOriginalFileArguments reports whether a call has the arguments with which it wrote its file.
func (w *pastWork) hasOriginalFileArguments(pc pastCall) bool {
	if match := w.compareArguments(pc); match != identity.Unknown {
		return match == identity.Same
	}
	// The call's record has no usable digest. The run may have stored another one when it stopped.
	digestAtStop := w.Checks[pc.work()].File.Arguments
	if match := w.book.identities.Compare(digestAtStop, pc.call.args); match != identity.Unknown {
		return match == identity.Same
	}
	// Without a digest, rely on the fact that the same runbook and the same results of other tasks give the same arguments.
	resultsMayDiffer := pc.hasNoRecord() || w.usesRegeneratedOutput(pc.node)
	argumentsMayDiffer := w.runbookEdited || (resultsMayDiffer && w.book.argumentsUseResults(pc.node))
	return !argumentsMayDiffer
}

// shouldBeInEffect reports whether the run has left the file as the call declares it. A run checks and records that when it
// stops. For a killed run, the answer must be inferred from the journal.
func (w *pastWork) shouldBeInEffect(pc pastCall) bool {
	if atStop := w.stateAtStop(pc.node, pc.work()); atStop != stateUndetermined {
		return atStop == progress.Intact
	}
	hasRecordedArguments := pc.recorded.Identities[pc.call.item] != ""
	hasRun := pc.hasMadeChange() || hasRecordedArguments
	return hasRun && !w.mayHaveAlteredFile(pc)
}

// mayHaveAlteredFile reports whether the run itself may have changed a call's file afterwards.
func (w *pastWork) mayHaveAlteredFile(pc pastCall) bool {
	n := pc.node
	machine := n.actsOn(w.book, pc.host).Name
	file := n.readerOf(machine, pc.footprint()) // the machine and path, in a form that changes can be matched against
	finishedAt := cmp.Or(pc.recorded.MadeAt(pc.call.item), pc.recorded.End)

	// The task's after hook may have done so.
	if n.task.After != nil {
		return true
	}
	// So may any later change whose footprint includes the file.
	isLater := func(change *certainty.Change) bool { return w.mayComeAfterCall(change, pc, finishedAt) }
	if w.possibleChanges.Affecting(file, isLater) != nil {
		return true
	}
	// So may another item of the task's for_each, as when each item adds one line.
	for _, other := range w.callsOf(n, pc.host, pc.scope.Results) {
		isOtherBegunItem := other.call.item != pc.call.item && pc.recorded.BegunItems[other.call.item] && other.call.runs()
		if isOtherBegunItem && w.book.changeOf(n, pc.host, machine, other.footprint()).Affects(file) {
			return true
		}
	}
	return false
}

// mayComeAfterCall compares the positions of a change and a call in the journal. A change that the same task has made for
// another host always counts, because both hosts may delegate the task to one machine.
func (w *pastWork) mayComeAfterCall(change *certainty.Change, pc pastCall, callFinishedAt int) bool {
	task, forHost := w.book.nodes[change.Task], change.Subject
	if change.Task == pc.node.index {
		return forHost != pc.host
	}
	return w.progressOf(task, forHost).LastChange > callFinishedAt
}
