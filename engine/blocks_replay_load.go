package engine

import (
	"encoding/json"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// To replay the failure of a task (node), a resume restores the error without executing the task. There are two sources. The
// controller that ran the task has stored the status, text and outputs of each failed for_each item. Any other controller
// has only the journal, with one error text for the whole task.

// replayFailure restores the outcome of one item of a task that has failed on host. It reports false if that is impossible.
func (w *pastWork) replayFailure(n *node, c *call, host string) (resumption, bool) {
	recorded := w.progressOf(n, host)
	failure := w.loadFailure(n, c.host, c.item)
	if failure == nil {
		if w.isItemWithoutFailure(n, c, recorded) {
			return resumeWithRecordedResult(w.itemResult(n, host, c, recorded)), true
		}
		if w.needsOutputOfFailure(n, host) { // The journal has no outputs.
			return resumption{}, false
		}
		failure = &replayedError{Status: event.Failed, Text: recorded.Failure}
	}
	failure.unhandled = !recorded.Handled // Handled means ignored or rescued.
	return resumption{replayedFailure: failure}, true
}

// isItemWithoutFailure reports whether a call that has no stored failure is a for_each item that did not fail.
func (w *pastWork) isItemWithoutFailure(n *node, c *call, recorded progress.Task) bool {
	if n.task.Items == nil {
		return false
	}
	const wholeTask = "" // in place of an item's key
	anotherHasFailed := w.loadFailure(n, c.host, wholeTask) != nil
	isSkipped := c.skip != ""
	return anotherHasFailed || recorded.ChangedItems[c.item] || isSkipped
}

// needsOutputOfFailure reports whether a task that runs after a failure may use the output of the failed task. That concerns
// only general-purpose modules, such as commands.
func (w *pastWork) needsOutputOfFailure(n *node, host string) bool {
	if !n.usesGeneralModule() || !n.outputsUsed() {
		return false
	}
	failure := flow.Failure{Place: n.handlingBlocks, Rescuer: n.handlingBlocks.Rescuer()} // place lists the blocks around a task
	for _, user := range w.book.usersOf(n) {
		runsAfterFailure := n.task.OnFailure == Ignore || !failure.Bypasses(user.handlingBlocks)
		if user.includes(host) && runsAfterFailure {
			return true
		}
	}
	return false
}

// loadFailure gives what updateStoredFailure has stored, or nil.
func (w *pastWork) loadFailure(n *node, host, item string) *replayedError {
	if w.engine.cfg.Outputs == nil {
		return nil
	}
	data, _ := w.engine.cfg.Outputs.LoadOutputs(n.failureKey(host, item))
	var f replayedError
	_ = json.Unmarshal(data, &f) // a missing or torn record has no status
	if !isFailure(f.Status) {
		return nil
	}
	return &f
}
