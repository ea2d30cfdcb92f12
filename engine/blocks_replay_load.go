package engine

import (
	"encoding/json"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// A task (node) fails, and the run is interrupted in the rescue section that handles the failure. To get back into that
// section, the resume replays the failure: it restores the error without executing the task. For each for_each item, the
// first case that applies decides:
//
//  1. This controller has stored the item's failure, with its status, text and outputs. That failure is restored.
//  2. The item is not one of those that have failed. It keeps its recorded result.
//  3. Only the journal is available, as on another controller. It has one error text for the whole task, and no outputs.
//     That text is used, unless a later task needs the outputs.

// replayFailure restores the outcome of the call c, which is task n for one host and item. It reports false if that is
// impossible. failedOn is the host for which the journal has the failure. Only for a run_once or cluster-wide task can that
// differ from c.host.
func (w *pastWork) replayFailure(n *node, c *call, failedOn string) (resumption, bool) {
	recorded := w.progressOf(n, failedOn)
	failure := w.loadFailure(n, c.host, c.item)
	switch {
	case failure != nil:
	case w.isItemWithoutFailure(n, c, recorded):
		return resumption{skipped: true, result: w.itemResult(n, failedOn, c, recorded)}, true
	case w.needsOutputOfFailure(n, failedOn):
		return resumption{}, false
	default:
		failure = &replayedError{Status: event.Failed, Text: recorded.Failure}
	}
	failure.unhandled = !recorded.Handled // Handled means ignored or rescued.
	return resumption{replayedFailure: failure}, true
}

// loadFailure returns the failure that this controller has stored for an item, or nil.
func (w *pastWork) loadFailure(n *node, host, item string) *replayedError {
	data := w.engine.loadRecord(n.failureKey(host, item))
	var f replayedError
	_ = json.Unmarshal(data, &f) // a missing or torn record has no status
	if !isFailure(f.Status) {
		return nil
	}
	return &f
}

// isItemWithoutFailure reports whether a call that has no stored failure is a for_each item that did not fail.
func (w *pastWork) isItemWithoutFailure(n *node, c *call, recorded progress.Task) bool {
	if n.task.Items == nil {
		return false
	}
	// A controller that has stored the failure of the whole task would have stored a failure of this item too.
	failuresAreStoredHere := w.loadFailure(n, c.host, progress.AnyItem) != nil
	isSkipped := c.skip != ""
	return failuresAreStoredHere || recorded.ChangedItems[c.item] || isSkipped
}

// needsOutputOfFailure reports whether a task that runs after a failure may use the output of the failed task n, as a rescue
// does that prints its stderr. That concerns only general-purpose modules, such as commands.
func (w *pastWork) needsOutputOfFailure(n *node, host string) bool {
	if !n.usesGeneralModule() || !n.outputsUsed() {
		return false
	}
	// The blocks around two tasks determine whether a failure of the first skips (bypasses) the second.
	failure := flow.Failure{Place: n.handlingBlocks, Rescuer: n.handlingBlocks.Rescuer()}
	for _, dependent := range w.book.usersOf(n) {
		runsAfterFailure := n.task.OnFailure == Ignore || !failure.Bypasses(dependent.handlingBlocks)
		if dependent.includes(host) && runsAfterFailure {
			return true
		}
	}
	return false
}
