package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Tasks build on the tasks before them. So if a resume changes a host again, the finished tasks after that change are due
// again on that host: a corrected config file needs the restart that follows it. This file has that rule and its limits.
// A node is a task of the runbook, and a position is the number of an event in the journal.

// makesDueAgain reports whether a new change on the host requires the finished task n (the restart) to run again. The parameter
// changed is the task that makes the change (the config file). A change normally reaches all later tasks, which means that it
// makes them due again. The five numbered kinds of change reach fewer tasks.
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
	// 3. The later tasks have already run without this change, in one of two ways:
	//   - A task failed with keep_going, and is only retried now. The change is from that task, or from one that builds on it.
	//   - A read now gives another answer, and the user has chosen to continue. The change is from a command that uses the answer.
	// The change reaches only the tasks that write the same file or use its result. In the first case, using the result is not
	// enough if n has already written a file (keepsFileDespiteRetry).
	if b.past.inLateRetry[changed.task.Path] || b.past.actsOnNewAnswer(changed, host) {
		usesIt := b.refersToResult(n, changed) && !b.past.keepsFileDespiteRetry(changed, n, host)
		return usesIt || b.past.writeSameFile(changed, n, host)
	}
	// 4. The user starts over for one item of a loop. That does not reach the other items.
	if b.past.startsOverByItem(changed, n, host) {
		return false
	}
	// 5. A change that expires unless it is renewed, such as a silence of monitoring alerts, may be repeated at any time. It
	// reaches no task.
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
		isDue := changedAt > doneAt && w.book.makesDueAgain(earlier, n, host)
		if isDue && !w.userDeclinedRepeat(n, host, resume.MayFollow, changedAt) && !w.userContinuedAfterRetry(earlier, n, host) {
			return false
		}
	}
	return true
}
