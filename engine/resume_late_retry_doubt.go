package engine

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that "stop the guest" fails with keep_going, and that the run continues to "start the guest". A resume that retried
// only the stop would leave the guest stopped. But "grow disk 1" and "grow disk 2" leave the same journal, and the second must
// not run twice. So the resume asks the user about the finished task, here called the start (ADR 149).

// addLateRetryDoubt adds to facts whether the retry of an earlier task on the same host may revert the start.
func (w *pastWork) addLateRetryDoubt(facts *callFacts, start pastCall) {
	n := start.node
	if !w.failedHosts[start.host] || !w.mayAsk(n) || w.usesResultOfLateRetry(n) { // A task that builds on a retry follows that retry.
		return
	}
	mayRevert := func(earlier *node) bool { return w.retryMayRevert(earlier, start) }
	if !slices.ContainsFunc(w.book.nodes[:n.index], mayRevert) || !w.isActionThatStaysFinished(start) {
		return
	}
	label := strconv.Itoa(w.StopsBefore(start.recorded.LastChange)) // The choice to continue holds until the start runs again.
	facts.ChangesAfterFailure = true
	facts.labels[resume.ChangesAfterFailure] = cmp.Or(facts.labels[resume.ChangesAfterFailure], label)
}

// retryMayRevert reports whether a keep_going task is retried, and may then act on the start's host. The task may also act
// through a task that was skipped because of its failure.
func (w *pastWork) retryMayRevert(failed *node, start pastCall) bool {
	host := start.host
	hasFailed := w.progressOf(failed, host).Ending == progress.Failed
	if !hasFailed || !failed.keepsGoing() || !failed.isUserTask() || w.keepsOldFailure(failed, host) {
		return false
	}
	actsLate := func(n *node) bool {
		precedes := n.index < start.node.index && !runInParallel(w.book.rb.Steps, n.task, start.node.task)
		isOutstanding := n.includes(host) && w.progressOf(n, host).Ending != progress.Completed
		return precedes && isOutstanding && slices.ContainsFunc(w.callsOf(n, host, w.originalResults()), pastCall.mayChangeMoreThanFiles)
	}
	return actsLate(failed) || slices.ContainsFunc(w.book.usersOf(failed), actsLate)
}

// isActionThatStaysFinished reports whether the resume would skip a call whatever the state of its host. A call that is planned
// again, as most service tasks are, restores its state after the retry without a question.
func (w *pastWork) isActionThatStaysFinished(pc pastCall) bool {
	if !pc.mayChangeMoreThanFiles() {
		return false
	}
	if pc.node.isImperative(pc.call.args) && pc.hasMadeChange() {
		return true
	}
	return pc.recorded.Ending == progress.Completed && w.findSupersession(pc).supersedes
}

// mayChangeMoreThanFiles is false for files, reads and checks, and for a call whose condition is false.
func (pc pastCall) mayChangeMoreThanFiles() bool {
	n := pc.node
	writes := n.affectsLaterTasks() && n.footprint(pc.call.args).Writes != traits.Nothing
	return writes && !n.writesFiles() && pc.call.skip == ""
}
