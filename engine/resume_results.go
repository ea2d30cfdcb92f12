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
// controller has stored the outputs. A check never counts as changed. The receiver is nil in a run that is not resumed.

// resultOf is the result of a task on a host that this process leaves alone: the one that it had, or else "skipped".
func (w *pastWork) resultOf(n *node, host string) HostResult {
	if text := w.handledFailure(n, host); text != "" {
		stored := cmp.Or(w.loadFailure(n, host, ""), &replayedError{Status: event.Failed})
		return HostResult{Status: stored.Status, Failed: true, Error: text, Outputs: stored.outputs()}
	}
	if w != nil && n.task.Items == nil {
		if subject, t := w.hostAndProgressOf(n, host); t.IsDone() {
			return w.itemResult(n, subject, &call{}, t)
		}
	}
	return HostResult{Status: event.Skipped}
}

// itemResult rebuilds the result of a call from the journal and the stored outputs.
func (w *pastWork) itemResult(n *node, host string, c *call, t progress.Task) HostResult {
	r := HostResult{Status: event.OK, Outputs: w.engine.loadOutputs(n, approvedKey{n.task.Path, host, c.item})}
	switch {
	case t.ChangedItems[c.item] && n.spec.Purpose != module.Check && !n.neverChanges(c):
		r.Status = event.Changed
		r.Changed = true
	case t.Ending == progress.Skipped || c.skip != "":
		r.Status = event.Skipped
	}
	return r
}

// changeOrFailureOf is how a task has ended on a host, without its outputs. It reports false unless the task changed or failed.
func (w *pastWork) changeOrFailureOf(n *node, host string) (HostResult, bool) {
	t := w.progressOf(n, host)
	changed := t.ChangedItems[""] && n.spec.Purpose != module.Check // The key "" stands for the whole task.
	if t.Ending == progress.Failed {
		return HostResult{Status: event.Failed, Failed: true, Changed: changed}, true
	}
	return HostResult{Status: event.Changed, Changed: true}, changed && t.IsDone()
}

// hostAndProgressOf is the progress of a task for a host. For a run_once task, it is that of the host that has run it.
func (w *pastWork) hostAndProgressOf(n *node, host string) (subject string, t progress.Task) {
	t = w.progressOf(n, host)
	if !n.once() {
		return host, t
	}
	for _, other := range w.hostsOf[n.task.Path] {
		theirs := w.progressOf(n, other)
		// Prefer the host with the latest change, or else one that has completed the task.
		changedNothing := t.LastChange == 0
		onlyTheyRan := changedNothing && theirs.Ending == progress.Completed && t.Ending != progress.Completed
		if theirs.LastChange > t.LastChange || onlyTheyRan {
			host = other
			t = theirs
		}
	}
	return host, t
}

// hasRepairedFailure reports whether a task of a rolling block has failed on a host, and a later task handles that
// failure.
func (w *pastWork) hasRepairedFailure(block *Rolling, host string) bool {
	return w != nil && w.failedHosts[host] && slices.ContainsFunc(w.book.nodes, func(n *node) bool {
		return n.block == block && n.repaired && w.progressOf(n, host).Ending == progress.Failed
	})
}
