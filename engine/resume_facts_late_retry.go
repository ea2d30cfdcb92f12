package engine

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A run continues past a task that fails with keep_going. A resume then makes a late retry: it runs that task after the
// tasks that follow it have finished. This file protects the files that those tasks have written. For example:
//
//	A  fails with keep_going
//	B  writes app.conf, and refers to the result of A
//	C  adds a line to app.conf
//
// To run B again would discard the line of C, so B stays finished (keepsFileDespiteRetry). Only if the retry gives B other
// arguments does B run again (lateRetryAltersArguments), and then C does too (writeSameFile).
//
// Suppose that "stop the guest" fails with keep_going, and that the run continues to "start the guest". A resume that retried
// only the stop would leave the guest stopped. But "grow disk 1" and "grow disk 2" leave the same journal, and the second must
// not run twice. So the resume asks the user about the finished task, here called the start (ADR 149).
//
// If both tasks loop over the same guests, those without a failure stay out of the question and the repeated work.

// belongsToLateRetry reports whether task n is retried late (A), uses a result of a late retry (B), or shares a file with
// one (C). w.inLateRetry caches this by task path, and must be filled in for the tasks before n.
func (w *pastWork) belongsToLateRetry(n *node) bool {
	return w.isRetriedLate(n) || w.usesResultOfLateRetry(n) || w.sharesFileWithLateRetry(n)
}

func (w *pastWork) isRetriedLate(n *node) bool {
	for _, host := range w.recordedHosts[n.task.Path] {
		continuedPastFailure := n.task.OnFailure != Stop && w.progressOf(n, host).Ending == progress.Failed
		if continuedPastFailure && !w.shouldReplayInBlock(n, host) { // A replayed failure is reported again, without a retry.
			return true
		}
	}
	return false
}

func (w *pastWork) usesResultOfLateRetry(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool { return w.inLateRetry[r.Path] })
}

func (w *pastWork) sharesFileWithLateRetry(n *node) bool {
	for _, earlier := range w.book.nodes[:n.index] {
		if !w.inLateRetry[earlier.task.Path] {
			continue
		}
		for _, host := range w.recordedHosts[n.task.Path] {
			if w.writeSameFile(earlier, n, host) {
				return true
			}
		}
	}
	return false
}

// seesOtherHostsOf reports whether task n, on the given host, gets the result that the task source had on other hosts.
func (n *node) seesOtherHostsOf(source *node, host string) bool {
	return n.once() || source.once() || !source.includes(host)
}

// keepsFileDespiteRetry reports whether task n (B) has written a file, and the task earlier (A) is part of a late retry.
// w is nil in a new run.
func (w *pastWork) keepsFileDespiteRetry(earlier, n *node, host string) bool {
	if w == nil || !w.inLateRetry[earlier.task.Path] || !n.writesFiles() {
		return false
	}
	_, t := w.hostAndProgressOf(n, host)
	return t.Ending == progress.Completed
}

// writeSameFile reports whether two tasks (B and C) may write the same file of a host.
func (w *pastWork) writeSameFile(earlier, later *node, host string) bool {
	if !earlier.writesFiles() || !later.writesFiles() {
		return false
	}
	allItems := func(string) bool { return true }
	earlierWrites := w.changesOf(earlier, host, allItems)
	for _, write := range w.changesOf(later, host, allItems) {
		// Two writes overlap if the first would affect somebody who reads the paths of the second.
		reader := certainty.Reader{Host: write.Host, Reach: traits.System, Paths: write.Paths}
		if slices.ContainsFunc(earlierWrites, func(c certainty.Change) bool { return c.Affects(reader) }) {
			return true
		}
	}
	return false
}

// lateRetryFinder adds the facts about work that a late retry may revert.
type lateRetryFinder struct{ *pastWork }

// addLateRetryDoubt adds to facts whether the retry of an earlier task may revert the start.
func (w lateRetryFinder) addLateRetryDoubt(facts *callFacts, start pastCall, fresh *freshChanges) {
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
func (w lateRetryFinder) retryMayRevert(failed *node, start pastCall) bool {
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
func (w lateRetryFinder) editMayRevert(failed *node, start pastCall, fresh *freshChanges) bool {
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
func (w lateRetryFinder) actsLate(n *node, host string, start pastCall) bool {
	isOutstanding := n.includes(host) && w.progressOf(n, host).Ending != progress.Completed
	return isOutstanding && w.actsBefore(n, host, start)
}

// actsBefore reports whether the work of task n for a host belongs before the start, and could revert it.
func (w lateRetryFinder) actsBefore(n *node, host string, start pastCall) bool {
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
func (w lateRetryFinder) isActionThatStaysFinished(pc pastCall) bool {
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

// retrySparesItem reports whether retrying the task failed ("stop") skips the item of a later call, start ("start" for 104).
func (w lateRetryFinder) retrySparesItem(failed *node, host string, start pastCall) bool {
	// Two things repeat all items: a task in between that uses the result of "stop", and a failed assertion on that result.
	isUsedBeforeStart := slices.ContainsFunc(w.book.usersOf(failed), func(user *node) bool { return user.index < start.node.index })
	if host != start.host || isUsedBeforeStart || w.hasFailedAssertionOn(failed, host) {
		return false
	}
	return w.progressOf(failed, host).HasMade(start.call.item) && w.actOnSameItems(failed, start.node, host)
}

// startsOverByItem reports whether the user has chosen to start over for single items, such as 101. Repeating an earlier task
// then does not repeat all items of the later task n: each affected item of n has its own recorded choice.
func (w *pastWork) startsOverByItem(earlier, n *node, host string) bool {
	wasChosen := slices.ContainsFunc(w.choices.listChoices(), func(c progress.Choice) bool {
		// The choice is about the earlier task ("snapshot"), or it is about n, and the earlier task is the retried one ("stop").
		concernsTasks := c.Step == earlier.task.Path || (c.Step == n.task.Path && earlier.keepsGoing())
		return concernsTasks && c.Host == host && c.Reason == resume.RetryMayRevert && c.Action == resume.StartOver
	})
	if !wasChosen || w.runbookEdited { // An edit may concern any item.
		return false
	}
	return areInDifferentItemCalls(earlier, n) || w.actOnSameItems(earlier, n, host)
}

// actOnSameItems reports whether a command has the same for_each as a later task that may change more than files. It compares
// the values too, because the keys of a list are only positions.
func (w *pastWork) actOnSameItems(command, later *node, host string) bool {
	if command.task.Items == nil || !command.usesGeneralModule() || !command.hasImperativeModule() || !later.usesGeneralModule() {
		return false
	}
	results := w.originalResults()
	return slices.EqualFunc(w.callsOf(command, host, results), w.callsOf(later, host, results), func(a, b pastCall) bool {
		first, second := a.scope.Item, b.scope.Item
		isSameItem := first != nil && second != nil && first.Key == second.Key && first.Value.RawEquals(second.Value)
		return isSameItem && b.mayChangeMoreThanFiles()
	})
}

// areInDifferentItemCalls reports whether two tasks belong to different items of one task that calls a runbook, as
// "guest[101].stop" and "guest[104].start" do.
func areInDifferentItemCalls(a, b *node) bool {
	callsOfA := strings.Split(a.task.Name, "].")
	callsOfB := strings.Split(b.task.Name, "].")
	for depth := range min(len(callsOfA), len(callsOfB)) - 1 {
		if callsOfA[depth] != callsOfB[depth] {
			callerOfA, _, _ := strings.Cut(callsOfA[depth], "[")
			callerOfB, _, _ := strings.Cut(callsOfB[depth], "[")
			return callerOfA == callerOfB
		}
	}
	return false
}
