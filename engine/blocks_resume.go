package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// The body, rescue and always sections of a block work like try, catch and finally. If a block's failure has ended the run, a
// resume tries the block again. This file edits the resume's copy of the journal, so that those tasks (nodes) look unfinished.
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

// rewindAtEachStop removes from a journal the work that has to be retried. A run that was resumed before has stopped
// several times, so the rules are applied at each stop.
func (w *pastWork) rewindAtEachStop(entries []progress.Entry) (kept []progress.Entry) {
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
func (w *pastWork) rewindFailedBlocks(entries []progress.Entry, stopNumber int) []progress.Entry {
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
func (w *pastWork) noteRetryBegan(entry progress.Entry) {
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
func (w *pastWork) findRetries(index progress.Index) map[progress.Key]bool {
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
func (w *pastWork) retryOnHost(index progress.Index, blockTasks []*node, host string, endedAtProcedure bool) blockRetry {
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
func (w *pastWork) isKnownToRunOn(n *node, host string) bool {
	hosts, _, _ := w.engine.hostsOf(w.book, n, Scope{})
	return slices.Contains(hosts, host)
}

func (b *book) blockContainsProcedure(block *flow.Block) bool {
	return slices.ContainsFunc(b.nodes, func(n *node) bool {
		return n.enclosingBlocks.Outermost() == block && n.isInProcedureOfBlock()
	})
}

// hasRunBeyond reports whether the journal has an entry for any task after last.
func (w *pastWork) hasRunBeyond(index progress.Index, last *node) bool {
	for key := range index.Tasks {
		if n := w.book.byPath(key.Step); n != nil && n.index > last.index {
			return true
		}
	}
	return false
}
