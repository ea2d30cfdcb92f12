package engine

import (
	"github.com/pxrun/pxrun/engine/module"
)

// Tasks build on the tasks before them. So if a resume changes a host again, the finished tasks after that change are due
// again on that host: a corrected config file needs the restart that follows it. This file has that rule and its limits.
// A node is a task of the runbook, and a position is the number of an event in the journal.

// makesDueAgain reports whether the finished task n must run again when the task changed makes another change on the host.
// That is true of all tasks after it, except for four kinds of change, which reach fewer tasks.
func (b *book) makesDueAgain(changed, n *node, host string) bool {
	if changed.index >= n.index || !changed.affectsLaterTasks() || runInParallel(b.rb.Steps, changed.task, n.task) {
		return false
	}
	// 1. The change of a hook reaches only later hooks, which may have to revert it.
	if changed.isHookTask() {
		return n.isHookTask()
	}
	// 2. A run_once follow-up is not about the host that happens to run it. Of the tasks for each host, it reaches only
	// those that use its result.
	isRunOnceFollowUp := changed.once() && changed.hasFollowUpSources()
	if isRunOnceFollowUp && !n.once() {
		return b.refersToResult(n, changed)
	}
	// 3. The run had continued without this change: the task had failed with keep_going, or it acts on a changed value with
	// which the user has chosen to continue. It reaches only the tasks that use its result or write the same file.
	if b.past.inLateRetry[changed.task.Path] || b.past.actsOnNewAnswer(changed, host) {
		usesIt := b.refersToResult(n, changed) && !b.past.keepsFileDespiteRetry(changed, n, host)
		return usesIt || b.past.writeSameFile(changed, n, host)
	}
	// 4. A script that renews its change, such as a silence, is written to be repeated at any time. It reaches no task.
	return !b.past.Renewed[changed.task.Path]
}

// affectsLaterTasks reports whether the changes of a task can make later tasks due again.
func (n *node) affectsLaterTasks() bool {
	return n.spec.Purpose != module.Check && !n.drainsOrReturnsHost()
}

// isStillValid applies the rule to the changes in the journal. It reports whether the work that task n did at the position
// doneAt still counts: no change has made n due again since, and the user has not chosen to start over.
func (w *pastWork) isStillValid(n *node, host string, doneAt int) bool {
	neverDone := doneAt <= 0
	if neverDone || w.startsOver(n, host, doneAt) {
		return false
	}
	for _, earlier := range w.book.nodes[:n.index] {
		changedAt := w.progressOf(earlier, host).LastChange
		if changedAt > doneAt && w.book.makesDueAgain(earlier, n, host) && !w.userDeclinedRepeat(n, host, changedAt) {
			return false
		}
	}
	return true
}
