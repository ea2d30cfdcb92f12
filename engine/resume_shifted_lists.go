package engine

import (
	"maps"
	"strconv"
)

// Suppose that a task's for_each is the list that a read-only command prints, such as the names of all disks. If a resume runs
// that command again, [sda, sdb] may become [sdb] although nobody has edited the runbook. The journal knows the items by their
// indexes, so its "item 0 is finished" would wrongly apply to sdb. This file finds the tasks to which that can happen.

// loopListMayHaveShifted reports whether the task loops over a list that comes from a read-only command, and the resume uses a new
// output of that command.
func (w *pastWork) loopListMayHaveShifted(pc pastCall) bool {
	if pc.node.task.Items == nil || !pc.call.runs() || !w.loopsOverNewOutput(pc) {
		return false
	}
	items, _, _ := w.engine.itemsOf(w.book, pc.node, pc.call.host, pc.scope.Results)
	for i, item := range items {
		if item.Key != strconv.Itoa(i) { // It is a map, whose keys do not shift.
			return false
		}
	}
	return true
}

// loopsOverNewOutput evaluates for_each without the results that have a new output. If it becomes unknown, it depends on them.
func (w *pastWork) loopsOverNewOutput(pc pastCall) bool {
	unchanged := maps.Clone(pc.scope.Results)
	for _, choice := range w.listChoices() { // The journal records the use of each new output as a choice.
		if read := w.book.byPath(choice.Step); read != nil && choiceRepeatsRead(choice) {
			delete(unchanged, read.task.Name)
		}
	}
	if len(unchanged) == len(pc.scope.Results) {
		return false
	}
	_, unknown, _ := w.engine.itemsOf(w.book, pc.node, pc.call.host, unchanged)
	return unknown != nil
}
