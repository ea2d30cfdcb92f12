package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// A resume skips finished tasks, but later tasks still use their results, as in "when = task.conf.changed". This file rebuilds
// those results. The journal (progress.Task) says how a task has ended on a host and which items have made a change, and the
// controller has stored the outputs. A check never counts as changed.

// resultOf returns the result of a task on a host that its rolling block skips. w is nil in a run that is not resumed.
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

// storageKey identifies a call of the task in the controller's store of outputs.
func (n *node) storageKey(host, item string) approvedKey { return approvedKey{n.task.Path, host, item} }

// itemResult rebuilds the result of one item from the journal and the stored outputs. c needs no more than the item's key.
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

// hostAndProgressOf is the progress of a task for a host. For a run_once task, it is that of the host that has run it.
func (w *pastWork) hostAndProgressOf(n *node, host string) (ranOn string, recorded progress.Task) {
	recorded = w.progressOf(n, host)
	if !n.once() {
		return host, recorded
	}
	for _, other := range w.hostsOf[n.task.Path] {
		theirs := w.progressOf(n, other)
		// Prefer the host with the latest change, or else one that has completed the task.
		changedNothing := recorded.LastChange == 0
		onlyTheyRan := changedNothing && theirs.Ending == progress.Completed && recorded.Ending != progress.Completed
		if theirs.LastChange > recorded.LastChange || onlyTheyRan {
			host = other
			recorded = theirs
		}
	}
	return host, recorded
}

// hasRepairedFailure reports whether a task of a rolling block has failed on a host, and a later task handles that
// failure.
func (w *pastWork) hasRepairedFailure(block *Rolling, host string) bool {
	return w != nil && w.failedHosts[host] && slices.ContainsFunc(w.book.nodes, func(n *node) bool {
		return n.block == block && n.repaired && w.progressOf(n, host).Ending == progress.Failed
	})
}
