package engine

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that "stop", "snapshot" and "start" each loop over the same guests, and that the stop of one guest fails with
// keep_going. Its retry does not concern the other guests. So the resume neither asks about their work, nor repeats it if the
// user starts over. The same holds if the three tasks are in a runbook that is called for each guest.

// retrySparesItem reports whether the failed task has succeeded for the start's item, and its retry leaves that item alone.
func (w *pastWork) retrySparesItem(failed *node, host string, start pastCall) bool {
	// A task that uses the result runs again with all its items. So does the failed task, after a failed assertion on its result.
	isUsedBeforeStart := slices.ContainsFunc(w.book.usersOf(failed), func(user *node) bool { return user.index < start.node.index })
	if host != start.host || isUsedBeforeStart || w.hasFailedAssertionOn(failed, host) {
		return false
	}
	return w.progressOf(failed, host).HasMade(start.call.item) && w.actOnSameItems(failed, start.node, host)
}

// startsOverByItem reports whether the task earlier runs again only for items whose retry the user was asked about, so that task n
// need not follow as a whole. If n has such an item, that item has a choice of its own.
func (w *pastWork) startsOverByItem(earlier, n *node, host string) bool {
	wasChosen := slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		// The task earlier is either repeated by the choice, or is the retried task.
		concernsTasks := c.Step == earlier.task.Path || (c.Step == n.task.Path && earlier.keepsGoing())
		return concernsTasks && c.Host == host && c.Reason == resume.RetryMayRevert && c.Action == resume.StartOver
	})
	if !wasChosen || w.runbookEdited { // An edit may concern any item.
		return false
	}
	return areInDifferentItemCalls(earlier, n) || w.actOnSameItems(earlier, n, host)
}

// actOnSameItems reports whether a command and a later action have the same for_each. Equal keys are not enough, because the
// keys of a list are only positions.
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
