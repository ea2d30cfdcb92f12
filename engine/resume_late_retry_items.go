package engine

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that the tasks "stop", "snapshot" and "start" each loop over the guests 101 and 104, and that "stop" fails for 101 with
// keep_going. Retrying it would revert the finished "start" of 101, so the resume asks whether to start over (RetryMayRevert).
// This file keeps guest 104 out of both the question and the repeated work.

// retrySparesItem reports whether retrying the task failed ("stop") skips the item of a later call, start ("start" for 104).
func (w *pastWork) retrySparesItem(failed *node, host string, start pastCall) bool {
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
	wasChosen := slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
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
