package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// Suppose that the task conf has changed a file, and the run has failed later. The resume skips conf, but a later task with
// "when = task.conf.changed" still needs its result. This file rebuilds such results from two sources:
//
//   - The journal has a progress.Task for each task and host. It says how the task has ended, and which for_each items have
//     made a change. The item key progress.AnyItem stands for the task as a whole.
//   - The controller has stored the task's outputs.
//
// A task whose module only checks something (module.Check) never counts as changed, whatever the journal says.

// itemResult rebuilds the result of one finished call, which is a task evaluated for one host and item.
func (w *pastWork) itemResult(n *node, host string, c *call, recorded progress.Task) HostResult {
	r := HostResult{Status: event.OK, Outputs: w.engine.loadOutputs(n, n.storageKey(host, c.item))}
	switch {
	case recorded.ChangedItems[c.item] && n.spec.Purpose != module.Check && !n.neverChanges(c):
		r.Status = event.Changed
		r.Changed = true
	case recorded.Ending == progress.Skipped || c.skip != "":
		r.Status = event.Skipped
	}
	return r
}

func (w *pastWork) recordedResult(pc pastCall) HostResult {
	return w.itemResult(pc.node, pc.host, pc.call, pc.recorded)
}

// storageKey identifies a call of the task in the controller's store of outputs.
func (n *node) storageKey(host, item string) approvedKey { return approvedKey{n.task.Path, host, item} }

// resultOf rebuilds a result without evaluating the task. A rolling block needs that for a host that it skips, such as a
// node that was upgraded before the resume. w is nil in a run that is not resumed.
func (w *pastWork) resultOf(n *node, host string) HostResult {
	skipped := HostResult{Status: event.Skipped}
	if w == nil {
		return skipped
	}
	if text := w.handledFailure(n, host); text != "" { // The task has failed, and that was ignored or rescued.
		stored := cmp.Or(w.loadFailure(n, host, progress.AnyItem), &replayedError{Status: event.Failed})
		return HostResult{Status: stored.Status, Failed: true, Error: text, Outputs: stored.outputs()}
	}
	if n.task.Items != nil { // The result of a for_each needs its items, which are not evaluated here.
		return skipped
	}
	ranOn, recorded := w.hostAndProgressOf(n, host)
	if !recorded.IsDone() {
		return skipped
	}
	return w.itemResult(n, ranOn, &call{item: progress.AnyItem}, recorded)
}

// changeOrFailureOf returns as much of a result as the expressions any_changed and any_failed need. found is false if the task
// has neither failed nor finished with a change.
func (w *pastWork) changeOrFailureOf(n *node, host string) (_ HostResult, found bool) {
	recorded := w.progressOf(n, host)
	changed := recorded.ChangedItems[progress.AnyItem] && n.spec.Purpose != module.Check
	switch {
	case recorded.Ending == progress.Failed:
		return HostResult{Status: event.Failed, Failed: true, Changed: changed}, true
	case changed && recorded.IsDone():
		return HostResult{Status: event.Changed, Changed: true}, true
	}
	return HostResult{}, false
}

// hostAndProgressOf returns the progress of a task on a host. A run_once task runs on one host on behalf of all, so the
// function then searches for that host: the one with the latest change or, without a change, one that has completed the task.
func (w *pastWork) hostAndProgressOf(n *node, host string) (ranOn string, recorded progress.Task) {
	ranOn, recorded = host, w.progressOf(n, host)
	if !n.once() {
		return ranOn, recorded
	}
	for _, otherHost := range w.recordedHosts[n.task.Path] {
		other := w.progressOf(n, otherHost)
		noChangeFound := recorded.LastChange == 0
		onlyOtherCompleted := other.Ending == progress.Completed && recorded.Ending != progress.Completed
		if other.LastChange > recorded.LastChange || (noChangeFound && onlyOtherCompleted) {
			ranOn, recorded = otherHost, other
		}
	}
	return ranOn, recorded
}

// hasRepairedFailure reports whether a host has a failure that a later task of the rolling block is declared to handle (n.repaired),
// whether or not that task has run. The resume does not count such a host as finished.
func (w *pastWork) hasRepairedFailure(block *Rolling, host string) bool {
	return w != nil && w.failedHosts[host] && slices.ContainsFunc(w.book.nodes, func(n *node) bool {
		return n.block == block && n.repaired && w.progressOf(n, host).Ending == progress.Failed
	})
}
