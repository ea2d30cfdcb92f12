package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that "stop the guest" fails with keep_going, and that the run continues to "start the guest". A resume that retried
// only the stop would leave the guest stopped. But "grow disk 1" and "grow disk 2" leave the same journal, and the second must
// not run twice. So the resume asks the user about the finished task, here called the start (ADR 149).

// addLateRetryDoubt adds to facts whether the retry of an earlier task may revert the start.
func (w *pastWork) addLateRetryDoubt(facts *callFacts, start pastCall, fresh *freshChanges) {
	n := start.node
	if len(w.failedHosts) == 0 || !w.mayAsk(n) || w.usesResultOfLateRetry(n) { // The retry's result decides about its users.
		return
	}
	index := slices.IndexFunc(w.book.nodes[:n.index], func(earlier *node) bool {
		return w.retryMayRevert(earlier, start) || w.editMayRevert(earlier, start, fresh)
	})
	if index < 0 || !w.isActionThatStaysFinished(start) {
		return
	}
	facts.RetryMayRevert = true
	facts.retriedTask = w.book.nodes[index].task.Name
	// The choice to continue holds until the start runs again.
	facts.doubtIDs[resume.RetryMayRevert] = strconv.Itoa(w.StopsBefore(start.recorded.LastChange))
}

// retryMayRevert reports whether the failed task is retried, and it or a task that uses its result may then revert the start.
func (w *pastWork) retryMayRevert(failed *node, start pastCall) bool {
	if !failed.keepsGoing() || !failed.isUserTask() {
		return false
	}
	for _, failedHost := range w.recordedHosts[failed.task.Path] {
		isRetried := w.progressOf(failed, failedHost).Ending == progress.Failed && !w.keepsOldFailure(failed, failedHost)
		if !isRetried {
			continue
		}
		if w.actsLate(failed, failedHost, start) && !w.retrySparesItem(failed, failedHost, start) {
			return true
		}
		for _, user := range w.book.usersOf(failed) {
			for _, host := range w.book.hosts {
				if (host == failedHost || user.seesOtherHostsOf(failed, host)) && w.actsLate(user, host, start) {
					return true
				}
			}
		}
	}
	return false
}

// editMayRevert covers the hosts and items on which the failed task had succeeded. After an edit, that task or one that uses its
// result may run again there too.
func (w *pastWork) editMayRevert(failed *node, start pastCall, fresh *freshChanges) bool {
	if !w.runbookEdited || !failed.keepsGoing() || !failed.isUserTask() || !w.isRetriedLate(failed) {
		return false
	}
	for _, n := range append([]*node{failed}, w.book.usersOf(failed)...) {
		for _, host := range w.book.hosts {
			if fresh.has(n, host) && w.actsBefore(n, host, start) {
				return true
			}
		}
	}
	return false
}

// userContinuedAfterRetry reports whether the last change of the earlier task was part of a retry, after which the user chose to
// leave task n finished. Once the retry has succeeded, only that choice distinguishes it from an ordinary change.
func (w *pastWork) userContinuedAfterRetry(earlier, n *node, host string) bool {
	if !w.userDeclinedRepeat(n, host, resume.RetryMayRevert, w.progressOf(earlier, host).LastChange) {
		return false
	}
	return slices.ContainsFunc(w.book.nodes, func(retried *node) bool {
		return retried.keepsGoing() && (retried == earlier || w.book.refersToResult(earlier, retried))
	})
}

// actsLate reports whether task n has outstanding work for a host that should have come before the start.
func (w *pastWork) actsLate(n *node, host string, start pastCall) bool {
	isOutstanding := n.includes(host) && w.progressOf(n, host).Ending != progress.Completed
	return isOutstanding && w.actsBefore(n, host, start)
}

// actsBefore reports whether the work of task n for a host belongs before the start, and could revert it.
func (w *pastWork) actsBefore(n *node, host string, start pastCall) bool {
	if n.index >= start.node.index || areInDifferentItemCalls(n, start.node) {
		return false
	}
	acts := func(task *node) bool {
		return slices.ContainsFunc(w.callsOf(task, host, w.originalResults()), pastCall.mayChangeMoreThanFiles)
	}
	// Starting over also repeats the host's tasks between n and the start. One of those may be delegated to the start's machine.
	reachesStart := start.sharesTargetWith(n, host) || slices.ContainsFunc(w.book.nodes[n.index+1:start.node.index], func(task *node) bool {
		return task.includes(host) && start.sharesTargetWith(task, host) && acts(task)
	})
	return reachesStart && !runInParallel(w.book.rb.Steps, n.task, start.node.task) && acts(n)
}

// sharesTargetWith reports whether the call is for the given host, or runs on the machine on which task n acts for that host.
// But if both tasks are delegated to one machine for many guests, the call for one guest does not concern the others.
func (pc pastCall) sharesTargetWith(n *node, host string) bool {
	if host == pc.host {
		return true
	}
	machine := n.machineOf(host)
	if machine != pc.node.machineOf(pc.host) {
		return false
	}
	hostHasOwnCall := !pc.node.once() && pc.node.includes(host) && pc.node.machineOf(host) == machine
	return !hostHasOwnCall
}

// isActionThatStaysFinished reports whether the resume would skip a call without checking its host. A service task or a command
// with `unless` normally checks the host and restores its state, but is skipped too if later work has superseded it.
func (w *pastWork) isActionThatStaysFinished(pc pastCall) bool {
	if !pc.mayChangeMoreThanFiles() {
		return false
	}
	if pc.node.isImperative(pc.call.args) && pc.hasMadeChange() && !pc.footprint().GuardShowsResult {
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
