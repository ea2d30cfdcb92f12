package engine

import (
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/zclconf/go-cty/cty"
)

// A resume replays the recorded failures in a block: the tasks fail again without being executed. Each host therefore
// continues in the section (body, rescue or always) in which it was interrupted. A block is retried only if its
// failure has ended the run.
//
// A block is a group of tasks (nodes) as in Ansible: rescue runs if the body fails, and always runs in either case.
// node.place lists the blocks around a task. There are two entry points. withoutFailedBlocks prepares the journal once, so
// that the blocks to retry look unfinished. resumeInBlock then decides for each task, host and item.
//
// End and LastChange of a progress.Task are positions in the journal, and 0 means never. A superseded task keeps its
// recorded result, and is not planned again.

// tasksByBlock groups the selected tasks by their outermost block.
func (b *book) tasksByBlock() map[*flow.Block][]*node {
	all := map[*flow.Block][]*node{}
	for _, n := range b.nodes {
		if block := n.place.Outermost(); block != nil && n.left == "" {
			all[block] = append(all[block], n)
		}
	}
	return all
}

// withoutFailedBlocks removes from a journal the work that a resume has to repeat because its block has failed.
func (w *pastWork) withoutFailedBlocks(entries []progress.Entry) (kept []progress.Entry) {
	if len(w.blocks) == 0 {
		return entries
	}
	stops := 0
	for _, entry := range entries {
		if entry.Kind == progress.RunEnded {
			stops++
			kept = w.rewindFailedBlocks(kept, stops)
		}
		if entry.Kind == progress.Began {
			w.noteRetryBegan(entry)
		}
		kept = append(kept, entry)
	}
	return kept
}

// rewindFailedBlocks handles one end of the run: it returns the entries up to there, without the work to retry. stops
// counts the ends so far.
func (w *pastWork) rewindFailedBlocks(entries []progress.Entry, stops int) []progress.Entry {
	index := progress.NewIndex(entries)
	retries := w.findRetries(index)
	for key, reverted := range retries {
		if reverted {
			w.cleanedUp[key] = w.cleanedUp[key] || len(index.Tasks[key].Made) > 0
			w.awaitsRetry[key] = stops
		}
	}
	return progress.Rewind(entries, retries)
}

// noteRetryBegan records that a block no longer awaits its retry on a host, because one of its tasks has begun a change.
func (w *pastWork) noteRetryBegan(entry progress.Entry) {
	if w.awaitsRetry[progress.Key{Step: entry.Step, Host: entry.Host}] == 0 {
		return
	}
	for _, n := range w.blocks[w.b.byPath(entry.Step).place.Outermost()] {
		delete(w.awaitsRetry, progress.Key{Step: n.task.Path, Host: entry.Host})
	}
}

// findRetries returns the tasks to retry after the run has ended. The value is true if even the task's completed work
// must be repeated, because a rescue or always section may have reverted it.
func (w *pastWork) findRetries(x progress.Index) map[progress.Key]bool {
	retries := map[progress.Key]bool{}
	for block, all := range w.blocks {
		cutShort := w.endedAroundProcedure(x, block, all[len(all)-1])
		for _, host := range w.b.rb.Site.Hosts {
			tasks, reverted := w.retriesOnHost(x, all, host.Name, cutShort)
			for _, n := range tasks {
				retries[progress.Key{Step: n.task.Path, Host: host.Name}] = reverted
			}
		}
	}
	return retries
}

// retriesOnHost is findRetries for the tasks of one block on one host. cutShort is the result of endedAroundProcedure.
func (w *pastWork) retriesOnHost(x progress.Index, block []*node, host string, cutShort bool) (tasks []*node, reverted bool) {
	recorded := func(n *node) progress.Task { return x.Tasks[progress.Key{Step: n.task.Path, Host: host}] }
	tasks = lists.Filter(block, func(n *node) bool { return recorded(n).End > 0 || w.isKnownHost(n, host) })
	failed := slices.IndexFunc(tasks, func(n *node) bool { return recorded(n).Failure != "" && !recorded(n).Handled })
	if len(tasks) == 0 || (failed < 0 && !cutShort) {
		return nil, false
	}
	cause := tasks[max(failed, 0)] // the first task, if the block was cut short without a failed task
	last := recorded(tasks[len(tasks)-1])
	reachedEnd := last.End >= recorded(cause).End && (last.IsDone() || last.Failure != "")
	if !reachedEnd { // The host continues where it was interrupted.
		return nil, false
	}
	if !cutShort && cause.place[0].Section == flow.Always { // Only the rest of the always section is missing.
		return tasks[failed:], false
	}
	return tasks, slices.ContainsFunc(tasks, func(n *node) bool {
		mayRevert := cutShort || n.place.RescueOf() != nil || n.cleansUpAfter(cause)
		return mayRevert && len(recorded(n).Made) > 0
	})
}

func (w *pastWork) isKnownHost(n *node, host string) bool {
	hosts, _, _ := w.e.hostsOf(w.b, n, Scope{})
	return slices.Contains(hosts, host)
}

// endedAroundProcedure reports whether a block contains a rolling block or a built-in runbook, and the run has got no further.
func (w *pastWork) endedAroundProcedure(x progress.Index, block *flow.Block, last *node) bool {
	inProcedure := func(n *node) bool { return n.enclosing.Outermost() == block && n.place.Outermost() != block }
	if !slices.ContainsFunc(w.b.nodes, inProcedure) {
		return false
	}
	for key := range x.Tasks {
		if n := w.b.byPath(key.Step); n != nil && n.index > last.index {
			return false
		}
	}
	return true
}

func (w *pastWork) progressOf(n *node, host string) progress.Task {
	return w.Tasks[progress.Key{Step: n.task.Path, Host: host}]
}

// isInsideBlock reports whether the run has changed a host in the block of a task.
func (w *pastWork) isInsideBlock(n *node, host string) bool {
	return w != nil && slices.ContainsFunc(w.blocks[n.place.Outermost()], func(m *node) bool { return w.hasChanged(m, host) })
}

// handledFailure is the error with which a task was ignored or rescued before the resume, or "".
func (w *pastWork) handledFailure(n *node, host string) string {
	if w == nil || n.handledStatus() == "" || !w.progressOf(n, host).Handled {
		return ""
	}
	return w.progressOf(n, host).Failure
}

// shouldReplayInBlock reports whether the resume replays a task's failure instead of retrying the task. An ignored
// failure is retried if a check of its result has ended the run.
func (w *pastWork) shouldReplayInBlock(n *node, host string) bool {
	t := w.progressOf(n, host)
	if t.Failure == "" || (!t.Handled && len(n.place) == 0) {
		return false
	}
	return n.task.OnFailure != Ignore || !slices.ContainsFunc(w.b.usersOf(n), func(user *node) bool {
		key := progress.Key{Step: user.task.Path, Host: host}
		hasFailed := w.Tasks[key].Ending == progress.Failed && !w.Tasks[key].Handled
		return user.spec.Purpose == module.Check && hasFailed && !w.FailedBeforeKill(key)
	})
}

// resumeInBlock decides on a task that is in a block, or whose failure is ignored. It reports false if the usual rules apply.
func (w *pastWork) resumeInBlock(n *node, c *call, s Scope, fresh *freshChanges) (resumption, bool) {
	if !n.isInBlockOrIgnored() {
		return resumption{}, false
	}
	host, t := w.taskOn(n, c.host)
	failedOn, hasFailed := lists.Find(w.hostsOf[n.task.Path], func(h string) bool { return (h == host || n.whole()) && w.shouldReplayInBlock(n, h) })
	isDueAgain := fresh.requiresRerun(w.b, n, host, s) || !w.isStillValid(n, host, t.End)
	switch {
	case hasFailed && (n.task.OnFailure != Ignore || !isDueAgain): // An ignored failure is retried after a new change.
		return w.replayFailure(n, c, failedOn)
	case t.Ending == progress.Skipped && t.LastChange == 0: // the block decides anew
		return resumption{}, len(n.place) > 0 && !n.task.NeedsFacts && !n.once()
	case !t.IsDone() || isDueAgain || !w.mayBeReverted(n, host):
		return resumption{}, false
	}
	// The task is done, and planning it again would redo what the cleanup has reverted. Keep its result, unless later
	// tasks need outputs that are lost.
	result := w.itemResult(n, host, c, t)
	isComplete := !n.outputsUsed() || result.Outputs != cty.NilVal
	return resumption{superseded: isComplete, result: result}, isComplete
}

// mayBeReverted reports whether a rescue or always section has begun to change a host after a task.
func (w *pastWork) mayBeReverted(n *node, host string) bool {
	return slices.ContainsFunc(w.blocks[n.place.Outermost()], func(m *node) bool {
		return m.cleansUpAfter(n) && w.progressOf(m, host).LastChange > w.progressOf(n, host).LastChange
	})
}

// replayFailure restores the recorded outcome of one item of a failed task. Another controller lacks the stored
// details, and uses the error text from the journal.
func (w *pastWork) replayFailure(n *node, c *call, host string) (resumption, bool) {
	t := w.progressOf(n, host)
	f := w.loadFailure(n, c.host, c.item)
	if f == nil && n.task.Items != nil { // This item may be one that did not fail.
		anotherHasFailed := w.loadFailure(n, c.host, "") != nil
		if anotherHasFailed || t.ChangedItems[c.item] || c.skip != "" {
			return resumption{superseded: true, result: w.itemResult(n, host, c, t)}, true
		}
	}
	if f == nil {
		if w.needsOutputOfFailure(n, host) { // The journal has no outputs, so the failure cannot be replayed.
			return resumption{}, false
		}
		f = &replayedError{Status: event.Failed, Text: t.Failure}
	}
	f.unhandled = !t.Handled
	return resumption{failure: f}, true
}

// needsOutputOfFailure reports whether a task that runs after a failure may use the output of the failed task.
func (w *pastWork) needsOutputOfFailure(n *node, host string) bool {
	failure := flow.Failure{Place: n.place, Rescuer: n.place.Rescuer()}
	return n.isGeneral() && n.outputsUsed() && slices.ContainsFunc(w.b.usersOf(n), func(user *node) bool {
		return user.includes(host) && (n.task.OnFailure == Ignore || !failure.Bypasses(user.place))
	})
}

// loadFailure gives what saveFailure has stored, or nil.
func (w *pastWork) loadFailure(n *node, host, item string) *replayedError {
	if w.e.cfg.Outputs == nil {
		return nil
	}
	data, _ := w.e.cfg.Outputs.LoadOutputs(n.failureKey(host, item))
	var f replayedError
	_ = json.Unmarshal(data, &f) // a missing or torn record has no status
	if !isFailure(f.Status) {
		return nil
	}
	return &f
}
