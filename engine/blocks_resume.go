package engine

import (
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/internal/flow"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/zclconf/go-cty/cty"
)

// If a block's failure has ended the run, a resume tries the block again. It edits its copy of the journal, so that those tasks
// look unfinished.
//
// For each outermost block and host, the first rule that fits applies (retryOnHost):
//
//  1. The block has not failed: nothing is retried.
//  2. The host was interrupted before the block's end: nothing is retried, and the host continues where it was.
//  3. The first failure was in the always section: the tasks from that one on are retried.
//  4. Otherwise the whole block is retried. If a rescue or always task has made a change, it may have reverted completed
//     work, so that work is done again too.
//
// A block can contain a procedure, which is a rolling block or a built-in runbook. For example, a block mutes alerts, calls the
// upgrade runbook, and always unmutes them. The upgrade's tasks have that block in node.enclosingBlocks, but not in
// node.handlingBlocks. This file groups tasks by handlingBlocks, so it does not see a failure of the upgrade. If the run has
// ended in such a block, the block counts as failed anyway, and rule 3 does not apply. The resume thus mutes the alerts again.
//
// A host that was interrupted in the rescue section must continue there, so the failure that led there is replayed: the task
// fails with its recorded error, without being executed. The same goes for an ignored failure. Another controller has only the
// journal, with one error text for the whole task and no outputs. It uses that text unless a later task needs the outputs.

// tasksByBlock groups the selected tasks by their outermost block. pastWork.tasksOfBlock holds the result.
func (b *book) tasksByBlock() map[*flow.Block][]*node {
	all := map[*flow.Block][]*node{}
	for _, n := range b.nodes {
		if block := n.handlingBlocks.Outermost(); block != nil && n.isSelectedForRun() {
			all[block] = append(all[block], n)
		}
	}
	return all
}

// blockRewinder removes the work of failed blocks from the journal's entries, before they are indexed.
type blockRewinder struct{ *pastWork }

// rewindAtEachStop removes from a journal the work that has to be retried. A run that was resumed before has stopped
// several times, so the rules are applied at each stop.
func (w blockRewinder) rewindAtEachStop(entries []progress.Entry) (kept []progress.Entry) {
	if len(w.tasksOfBlock) == 0 {
		return entries
	}
	stopNumber := 0
	for _, entry := range entries {
		if entry.Kind == progress.RunEnded {
			stopNumber++
			kept = w.rewindFailedBlocks(kept, stopNumber)
		}
		if entry.Kind == progress.Began {
			w.noteRetryBegan(entry)
		}
		kept = append(kept, entry)
	}
	return kept
}

// rewindFailedBlocks takes the entries up to a stop of the run, and returns them without the work to retry. stopNumber is 1 for
// the first stop. Each task whose work may have been reverted (rule 4) gets that number in w.blockFailedAtStop, so that the user
// is asked only once about each failure. If the task had made a change, it is also marked in w.cleanedUp.
func (w blockRewinder) rewindFailedBlocks(entries []progress.Entry, stopNumber int) []progress.Entry {
	index := progress.NewIndex(entries)
	retries := w.findRetries(index)
	for key, reverted := range retries {
		if reverted {
			madeChanges := len(index.Tasks[key].Made) > 0
			w.cleanedUp[key] = w.cleanedUp[key] || madeChanges
			w.blockFailedAtStop[key] = stopNumber
		}
	}
	return progress.Rewind(entries, retries)
}

// noteRetryBegan records that a block no longer awaits its retry on a host, because one of its tasks has begun a change.
func (w blockRewinder) noteRetryBegan(entry progress.Entry) {
	awaitsRetry := w.blockFailedAtStop[progress.Key{Step: entry.Step, Host: entry.Host}] != 0
	if !awaitsRetry {
		return
	}
	for _, n := range w.tasksOfBlock[w.book.byPath(entry.Step).handlingBlocks.Outermost()] {
		delete(w.blockFailedAtStop, n.keyOn(entry.Host))
	}
}

// blockRetry is what one host has to retry in one block. The zero value is nothing.
type blockRetry struct {
	tasks    []*node
	reverted bool // Even the completed work of the tasks must be done again.
}

// findRetries has a key for each task and host to retry, even if its value is false. The value is blockRetry.reverted.
func (w blockRewinder) findRetries(index progress.Index) map[progress.Key]bool {
	retries := map[progress.Key]bool{}
	for block, tasks := range w.tasksOfBlock {
		endedAtProcedure := w.book.blockContainsProcedure(block) && !w.hasRunBeyond(index, tasks[len(tasks)-1])
		for _, host := range w.book.rb.Site.Hosts {
			retry := w.retryOnHost(index, tasks, host.Name, endedAtProcedure)
			for _, n := range retry.tasks {
				retries[n.keyOn(host.Name)] = retry.reverted
			}
		}
	}
	return retries
}

// retryOnHost applies the four rules. endedAtProcedure means that the block contains a procedure, and that the run got no further
// than this block.
func (w blockRewinder) retryOnHost(index progress.Index, blockTasks []*node, host string, endedAtProcedure bool) blockRetry {
	var tasks []*node           // those that concern the host
	var records []progress.Task // what the journal says about each of them
	for _, n := range blockTasks {
		recorded := index.Tasks[n.keyOn(host)]
		if hasEnded := recorded.End > 0; hasEnded || w.isKnownToRunOn(n, host) {
			tasks = append(tasks, n)
			records = append(records, recorded)
		}
	}

	// Rule 1. An ignored or rescued (handled) failure does not fail the block.
	firstFailed := slices.IndexFunc(records, func(t progress.Task) bool { return t.Failure != "" && !t.Handled })
	blockFailed := firstFailed >= 0 || endedAtProcedure
	if len(tasks) == 0 || !blockFailed {
		return blockRetry{}
	}
	if onlyProcedureFailed := firstFailed < 0; onlyProcedureFailed {
		firstFailed = 0
	}

	// Rule 2. End is the position in the journal at which a task last ended. If the block's last task ended before the
	// failure, that end belongs to an earlier try of the block.
	last := records[len(records)-1]
	reachedEnd := last.End >= records[firstFailed].End && (last.IsDone() || last.Failure != "")
	if !reachedEnd {
		return blockRetry{}
	}

	// Rule 3. handlingBlocks[0] is the task's position in the outermost block.
	if !endedAtProcedure && tasks[firstFailed].handlingBlocks[0].Section == flow.Always {
		return blockRetry{tasks: tasks[firstFailed:]}
	}

	// Rule 4. After a procedure, the place of the failure is unknown, so any change may have been a cleanup.
	for i, n := range tasks {
		mayRevert := endedAtProcedure || n.isRescueTask() || n.cleansUpAfter(tasks[firstFailed])
		if mayRevert && len(records[i].Made) > 0 {
			return blockRetry{tasks: tasks, reverted: true}
		}
	}
	return blockRetry{tasks: tasks}
}

// isKnownToRunOn reports whether a task is for the host, as far as that is known without the results of other tasks.
func (w blockRewinder) isKnownToRunOn(n *node, host string) bool {
	hosts, _, _ := w.engine.hostsOf(w.book, n, Scope{})
	return slices.Contains(hosts, host)
}

func (b *book) blockContainsProcedure(block *flow.Block) bool {
	return slices.ContainsFunc(b.nodes, func(n *node) bool {
		return n.enclosingBlocks.Outermost() == block && n.isInProcedureOfBlock()
	})
}

// hasRunBeyond reports whether the journal has an entry for any task after last.
func (w blockRewinder) hasRunBeyond(index progress.Index, last *node) bool {
	for key := range index.Tasks {
		if n := w.book.byPath(key.Step); n != nil && n.index > last.index {
			return true
		}
	}
	return false
}

// resumeInBlock decides on a call if its task is in a block or its failure is ignored. If
// decided is false, the caller treats it like any other task. fresh has the changes that the resume itself makes.
func (w resumeDecider) resumeInBlock(pc pastCall, fresh *freshChanges) (_ resumption, decided bool) {
	n, host, recorded := pc.node, pc.host, pc.recorded
	if !n.isInBlockOrIgnored() {
		return resumption{}, false
	}
	failedOn, hasFailed := lists.Find(w.recordedHosts[n.task.Path], func(other string) bool {
		return (other == host || n.isClusterWide()) && w.shouldReplayInBlock(n, other)
	})
	// An earlier task changes the host in this resume, or has done so since n ended.
	followsNewChange := fresh.requiresRerun(w.book, n, host, pc.scope) || !w.isStillValid(n, host, recorded.End)

	// The new change may have removed the cause of an ignored failure.
	retriesIgnoredFailure := n.task.OnFailure == Ignore && followsNewChange
	switch {
	case hasFailed && !retriesIgnoredFailure:
		return w.replayFailure(n, pc.call, failedOn)
	case recorded.Ending == progress.Skipped && recorded.LastChange == 0:
		planAsInNewRun := resumption{}
		return planAsInNewRun, n.mustReconsiderSkip()
	case recorded.IsDone() && !followsNewChange && w.cleanupRanAfter(n, host):
		return n.keepResultAfterCleanup(w.recordedResult(pc))
	}
	return resumption{}, false
}

// mustReconsiderSkip reports whether a skipped task is planned again, so that its block decides anew whether it runs. For
// example, a rescue task was skipped because nothing had failed, and is needed if the body fails in the resume.
func (n *node) mustReconsiderSkip() bool {
	// A task can also be skipped by a condition on host facts, or because run_once has chosen another host.
	mayHaveOtherCause := n.task.NeedsFacts || n.once()
	return n.isInBlock() && !mayHaveOtherCause
}

// keepResultAfterCleanup skips a completed task, such as "create a temporary file" after the always section has deleted that
// file. Planning the task again would create the file again.
func (n *node) keepResultAfterCleanup(result HostResult) (_ resumption, decided bool) {
	if outputsLost := n.outputsUsed() && result.Outputs == cty.NilVal; outputsLost {
		// Other tasks need the lost outputs, so the caller must decide whether the task runs again. The recorded result is still
		// returned, so that later tasks can see that this task has made a change before the resume.
		return resumption{result: result}, false
	}
	return resumption{skipped: true, result: result}, true
}

// shouldReplayInBlock reports whether a task has a failure that the resume replays, instead of retrying the task.
func (w *pastWork) shouldReplayInBlock(n *node, host string) bool {
	recorded := w.progressOf(n, host)
	if recorded.Failure == "" {
		return false
	}
	if n.task.OnFailure == Ignore && w.checkOfResultEndedRun(n, host) { // A replay would only fail that check again.
		return false
	}
	return recorded.Handled || n.isInBlock()
}

// checkOfResultEndedRun looks for a later check that uses n's result, such as an assertion on a command's exit code. It reports
// whether the failure of such a check has ended the run.
func (w *pastWork) checkOfResultEndedRun(n *node, host string) bool {
	for _, user := range w.book.usersOf(n) {
		key := user.keyOn(host)
		hasFailed := w.Tasks[key].Ending == progress.Failed && !w.Tasks[key].Handled
		// FailedBeforeKill means that pxrun was killed after the check had failed. Then the kill has ended the run, not the
		// check.
		if user.spec.Purpose == module.Check && hasFailed && !w.FailedBeforeKill(key) {
			return true
		}
	}
	return false
}

// cleanupRanAfter reports whether a rescue or always section has begun to change a host after a task.
func (w *pastWork) cleanupRanAfter(n *node, host string) bool {
	return slices.ContainsFunc(w.tasksOfBlock[n.handlingBlocks.Outermost()], func(m *node) bool {
		return m.cleansUpAfter(n) && w.progressOf(m, host).LastChange > w.progressOf(n, host).LastChange
	})
}

// hasBlockChangedHost reports whether a task of n's block has changed the host before the resume. w is nil if the run is not resumed.
func (w *pastWork) hasBlockChangedHost(n *node, host string) bool {
	return w != nil && slices.ContainsFunc(w.tasksOfBlock[n.handlingBlocks.Outermost()], func(m *node) bool { return w.hasChanged(m, host) })
}

// handledFailure is the error with which a task was ignored or rescued before the resume, or "".
func (w *pastWork) handledFailure(n *node, host string) string {
	if w == nil || n.handledStatus() == "" || !w.progressOf(n, host).Handled {
		return ""
	}
	return w.progressOf(n, host).Failure
}

// replayFailure restores the outcome of the call c, which is task n for one host and item. It reports false if that is
// impossible. failedOn is the host for which the journal has the failure. Only for a run_once or cluster-wide task can that
// differ from c.host.
func (w resumeDecider) replayFailure(n *node, c *call, failedOn string) (resumption, bool) {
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
func (w resumeDecider) isItemWithoutFailure(n *node, c *call, recorded progress.Task) bool {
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
func (w resumeDecider) needsOutputOfFailure(n *node, host string) bool {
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
