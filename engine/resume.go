package engine

import (
	"cmp"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// A resume plans again from the current state of the hosts. That state does not show whether a command has run, or what a
// task read before later tasks changed the host. pastWork gets both from the journal (ADR 124). This file builds pastWork,
// and resume_decision.go uses it to decide what runs again.
//
// A book is the runbook as a flat list, and a node is one task of that list. A call is a task evaluated for one host and
// for_each item. A read is a read-only command of the site, and its answer is its output. A doubt is a case in which the
// user must choose between continuing and starting over.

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
	// lateRetries has the paths of the failed tasks that the run has gone past, and of all tasks that build on their results or files.
	lateRetries map[string]bool
	// blocks has the tasks of each outermost block.
	blocks map[*flow.Block][]*node
	// cleanedUp has the finished tasks of failed blocks whose rescue or always section has run, and may have reverted them.
	cleanedUp map[progress.Key]bool
	// awaitsRetry has all tasks of those blocks, until the block starts again. The value identifies the failure: it is the number
	// of times that the run had stopped by then.
	awaitsRetry map[progress.Key]int
	// runbookEdited says that the runbook was edited before this resume, or before an earlier one.
	runbookEdited bool

	// What this resume finds out while it plans its hosts concurrently.

	// regeneratedOutputs has the paths of the tasks that run again for lack of their outputs.
	regeneratedOutputs sync.Map
	// overwritten has the progress.Work of each read whose lost answer the run has replaced.
	overwritten sync.Map
	// reviewed has the progress.Work of each call that the plan has compared with its host. The run checks the others.
	reviewed sync.Map
	// unneededOutputs has the paths of the tasks whose outputs are lost, and are used only by completed tasks.
	unneededOutputs sync.Map
	// rolledBack has the hosts on which another run has rolled this run's upgrade back.
	rolledBack sync.Map
	// reopened has each blockHost on which finished work starts over.
	reopened sync.Map
	// causes has the causeOfWork of the planned tasks, by progress.Key.
	causes sync.Map
	// originalResultsCache caches the value of originalResults.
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
	w.Index = progress.NewIndex(w.withoutFailedBlocks(e.cfg.Past.Progress))
	for key, t := range w.Tasks {
		w.hostsOf[key.Step] = append(w.hostsOf[key.Step], key.Host)
		if t.Ending == progress.Failed && !t.Handled {
			w.failedHosts[key.Host] = true
		}
	}
	w.runbookEdited = e.cfg.Edited || w.WasEdited || slices.ContainsFunc(b.nodes, w.anyCallHasEditedSource)
	w.applyChoiceToLateDoubts()
	w.indexRetriesAndChanges()
	return w
}

// indexRetriesAndChanges fills w.retried and w.changed in the order of the tasks, and sorts w.hostsOf.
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

// isRetried reports whether a task belongs in w.retried. The earlier tasks must already be in that map.
func (w *pastWork) isRetried(n *node) bool {
	hosts := w.hostsOf[n.task.Path]
	// The task has failed, and the run has gone past it.
	for _, host := range hosts {
		if n.task.OnFailure != Stop && w.progressOf(n, host).Ending == progress.Failed && !w.shouldReplayInBlock(n, host) {
			return true
		}
	}
	// It uses the result of a retried task.
	if slices.ContainsFunc(n.task.refers(nil), func(r Ref) bool { return w.lateRetries[r.Path] }) {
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
	items, fixed := n.inventoryItems(w.book.host(host))
	if !fixed {
		items = []*Item{nil}
	}
	for _, item := range items {
		if !wanted(cmp.Or(item, &Item{}).Key) {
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

// isRead reports whether a footprint belongs to a read-only command of the site, which may read anything and writes
// nothing.
func isRead(f traits.Footprint) bool { return f.Reads == traits.Anything && f.Writes == traits.Nothing }
