package engine

import (
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/zclconf/go-cty/cty"
)

// A resume plans again from the current state of the hosts. That state does not show whether a command has run, or what a
// task read before later tasks changed the host. pastWork gets both from the journal (ADR 124). This file builds pastWork,
// and resume_decision.go uses it to decide what runs again.
//
// A call is a task (node) evaluated for one host and for_each item, and progress.Work is its key. A read is a read-only
// command, and its answer is its output.

// pastWork describes what the earlier processes of a resumed run have done. It is nil if the run is not resumed.
type pastWork struct {
	engine *Engine
	book   *book

	// What the journal says. readPastWork fills these fields.

	progress.Index
	// possibleChanges holds what the earlier processes may have changed.
	possibleChanges certainty.Changes
	// failedHosts is the set of hosts on which a task has failed without being ignored or rescued.
	failedHosts map[string]bool
	// hostsOf lists the hosts for which each step has an entry.
	hostsOf map[string][]string
	// lateRetries has the paths of the tasks that failed without stopping the run, as with keep_going, and so are retried after
	// later tasks have finished. It also has the tasks that use their results or write the same files.
	lateRetries map[string]bool
	// blocks has the tasks of each outermost block.
	blocks map[*flow.Block][]*node
	// cleanedUp has the finished tasks of failed blocks whose rescue or always section has run, and may have reverted them.
	cleanedUp map[progress.Key]bool
	// awaitsRetry has all tasks of those blocks, until the block starts again. The value says when the block failed: 1 for the
	// first failure or cancellation of the run, 2 for the second, and so on.
	awaitsRetry map[progress.Key]int
	// runbookEdited says that the runbook was edited before this resume, or before an earlier one.
	runbookEdited bool

	// What this resume finds out while it plans its hosts concurrently.

	// regeneratedOutputs has the paths of the tasks that run again for lack of their outputs.
	regeneratedOutputs sync.Map
	// overwritten has the progress.Work of each read whose original answer is not stored, and cannot be read again because the
	// run has changed the value. The resume refuses these reads.
	overwritten sync.Map
	// reviewed has the progress.Work of each call that the plan has compared with its host. The run checks the others.
	reviewed sync.Map
	// unneededOutputs has the paths of the tasks whose outputs are lost, and are used only by completed tasks.
	unneededOutputs sync.Map
	// rolledBack has the hosts on which another run has rolled this run's upgrade back.
	rolledBack sync.Map
	// reopened has the hosts that a rolling block had finished, but must work on again. Its keys have the type blockHost.
	reopened sync.Map
	// causes says for each progress.Key with a planned change whether finished commands after it run again (a causeOfWork).
	causes sync.Map

	originalResultsCache struct {
		once    sync.Once
		results results
	}

	// mu also guards Index.Choices.
	mu         sync.Mutex
	newAnswers map[progress.Work]cty.Value // the outputs of the reads that this resume has repeated
	decisions  map[decisionKey]resume.Item // what the plan lists as Plan.Resume
}

// readPastWork indexes the journal of a resumed run. It returns nil for a new run.
func (e *Engine) readPastWork(b *book) *pastWork {
	if e.cfg.Past == nil {
		return nil
	}
	w := &pastWork{
		engine: e, book: b, blocks: b.tasksByBlock(), failedHosts: map[string]bool{}, hostsOf: map[string][]string{},
		cleanedUp: map[progress.Key]bool{}, awaitsRetry: map[progress.Key]int{},
		newAnswers: map[progress.Work]cty.Value{}, decisions: map[decisionKey]resume.Item{},
	}
	// A failed block starts again, so its work is dropped from the entries, and is noted in cleanedUp and awaitsRetry instead.
	w.Index = progress.NewIndex(w.withoutFailedBlocks(e.cfg.Past.Progress))
	for key, t := range w.Tasks {
		w.hostsOf[key.Step] = append(w.hostsOf[key.Step], key.Host)
		if t.Ending == progress.Failed && !t.Handled {
			w.failedHosts[key.Host] = true
		}
	}
	w.runbookEdited = e.cfg.Edited || w.WasEdited || slices.ContainsFunc(b.nodes, w.anyCallHasEditedSource)
	w.applyChoiceToLateDoubts() // The previous process may have stopped with a question, which the user has now answered.
	w.indexRetriesAndChanges()
	return w
}

// indexRetriesAndChanges fills w.lateRetries and w.possibleChanges in the order of the tasks, and sorts w.hostsOf.
func (w *pastWork) indexRetriesAndChanges() {
	w.lateRetries = map[string]bool{}
	for _, n := range w.book.nodes {
		w.lateRetries[n.task.Path] = len(w.failedHosts) > 0 && w.isRetried(n)
		slices.Sort(w.hostsOf[n.task.Path])
		for _, host := range w.hostsOf[n.task.Path] {
			begun := w.progressOf(n, host).BegunItems
			for _, change := range w.changesOf(n, host, func(item string) bool { return begun[item] }) {
				w.possibleChanges.Add(change)
			}
		}
	}
}

// isRetried reports whether a task belongs in w.lateRetries. The earlier tasks must already be in that map.
func (w *pastWork) isRetried(n *node) bool {
	hosts := w.hostsOf[n.task.Path]
	// The task has failed, and the run has continued.
	for _, host := range hosts {
		if n.task.OnFailure != Stop && w.progressOf(n, host).Ending == progress.Failed && !w.shouldReplayInBlock(n, host) {
			return true
		}
	}
	// It uses the result of a retried task.
	if slices.ContainsFunc(n.referencedResults(), func(r Ref) bool { return w.lateRetries[r.Path] }) {
		return true
	}
	// It writes the same file as a retried task.
	for _, earlier := range w.book.nodes[:n.index] {
		if w.lateRetries[earlier.task.Path] && slices.ContainsFunc(hosts, func(host string) bool { return w.writeSameFile(earlier, n, host) }) {
			return true
		}
	}
	return false
}

// changesOf lists what the items of a task may change for a host. Arguments that depend on results count as unknown.
func (w *pastWork) changesOf(n *node, host string, wanted func(item string) bool) (changes []certainty.Change) {
	if w.book.host(host) == nil {
		return nil
	}
	items, areKnown := n.inventoryItems(w.book.host(host))
	if !areKnown { // The for_each depends on facts or results, so evaluate the task once, without an item.
		items = []*Item{nil}
	}
	for _, item := range items {
		if !wanted(journalKeyOf(item)) {
			continue
		}
		var args any
		if n.usesGeneralModule() {
			args, _ = n.argumentsOf(Scope{Host: w.book.host(host), Item: item})
		}
		changes = append(changes, w.book.changeOf(n, host, n.actsOn(w.book, host).Name, n.footprint(args)))
	}
	return changes
}
