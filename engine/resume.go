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

// Suppose that a run executes a command, writes a file, and then fails. Its resume can see the file on the host, but only the
// journal shows that the command has run (ADR 124). This file reads the journal into a pastWork, with which the resume then
// decides what runs again (resume_decision.go).
//
// A progress.Key names a task on one host, and a progress.Work also names one for_each item.

// pastWork is what a resume knows about the earlier processes of its run. It is nil if the run is not resumed.
type pastWork struct {
	engine *Engine
	book   *book

	// Index has the journal's entries, by task and host. The exported names, such as w.Tasks and w.Checks, come from it.
	progress.Index

	// readPastWork derives these fields from the journal and the runbook, without reading any host.

	place           int                 // the index of the task that --from names
	runbookEdited   bool                // before this resume, or before an earlier one
	recordedHosts   map[string][]string // by task path: the sorted hosts for which the journal mentions the task
	failedHosts     map[string]bool     // the hosts with a failure that was neither ignored nor rescued
	possibleChanges certainty.Changes   // everything that the earlier processes may have changed
	// If task A fails with keep_going and the run continues, the resume retries A late: after the tasks that follow it.
	// inLateRetry is true for the path of A, and for the paths of the tasks that build on A.
	inLateRetry map[string]bool

	// A block works like try, catch and finally. If a block has failed and its cleanup has run, the resume starts it again.

	tasksOfBlock map[*flow.Block][]*node // by outermost block
	cleanedUp    map[progress.Key]bool   // the finished tasks whose work that cleanup may have reverted
	// blockFailedAtStop has the tasks of the blocks that have yet to start again. The value is 1 for the first time that the
	// run stopped, 2 for the second, and so on. It lets the resume ask the user only once about each failure.
	blockFailedAtStop map[progress.Key]int

	// The remaining fields start empty, and are filled concurrently as the resume examines its hosts.

	reviewed   syncSet[progress.Work] // the calls that have been compared with their hosts, by the plan or else by the run
	rolledBack syncSet[string]        // the hosts on which another run has rolled this run's upgrade back
	reopened   syncSet[blockHost]     // the hosts that a rolling block had finished, but must work on again
	causes     sync.Map               // the causeOfWork of each progress.Key with a planned change

	// The output of a finished task may be lost, for example because it was secret. These sets record how the resume handles that.

	unneededOutputs    syncSet[string]        // the paths of the tasks whose lost output no unfinished task needs
	regeneratedOutputs syncSet[string]        // the paths of the tasks that run again to replace their output
	overwrittenReads   syncSet[progress.Work] // the reads that cannot be repeated, as of a password that the run has since replaced

	// mu guards the next two maps, and Index.Choices.
	mu         sync.Mutex
	newAnswers map[progress.Work]cty.Value // the outputs of the read-only commands that this resume has repeated
	decisions  map[decisionKey]resume.Item // the decisions that the plan shows to the user

	originalResultsCache struct {
		once    sync.Once
		results results
	}
}

// syncSet is a set that is safe for concurrent use.
type syncSet[K comparable] struct{ keys sync.Map }

func (s *syncSet[K]) add(key K) (isNew bool) {
	_, existed := s.keys.LoadOrStore(key, true)
	return !existed
}

func (s *syncSet[K]) has(key K) bool {
	_, found := s.keys.Load(key)
	return found
}

// readPastWork reads the journal of a resumed run. It returns nil for a new run.
func (e *Engine) readPastWork(b *book) *pastWork {
	if e.cfg.Past == nil {
		return nil
	}
	w := &pastWork{
		engine: e, book: b, tasksOfBlock: b.tasksByBlock(),
		recordedHosts: map[string][]string{}, failedHosts: map[string]bool{}, inLateRetry: map[string]bool{},
		cleanedUp: map[progress.Key]bool{}, blockFailedAtStop: map[progress.Key]int{},
		newAnswers: map[progress.Work]cty.Value{}, decisions: map[decisionKey]resume.Item{},
	}
	entries := w.rewindAtEachStop(progressBelow(b.scriptCall.RunbookPath(), e.cfg.Past.Progress)) // This also fills blockFailedAtStop and cleanedUp.
	w.Index = progress.NewIndex(entries)
	w.collectRecordedHosts()
	w.runbookEdited = e.cfg.Edited || w.WasEdited || slices.ContainsFunc(b.nodes, w.anyCallHasEditedSource)
	w.applyChoiceToLateDoubts() // The previous process may have stopped with a question, which the user has now answered.
	for _, n := range b.nodes {
		w.inLateRetry[n.task.Path] = len(w.failedHosts) > 0 && w.belongsToLateRetry(n)
		w.collectPossibleChanges(n)
	}
	return w
}

// progressOf returns what the journal says about a task on a host.
func (w *pastWork) progressOf(n *node, host string) progress.Task {
	return w.Tasks[n.keyOn(host)]
}

func (n *node) keyOn(host string) progress.Key { return progress.Key{Step: n.task.Path, Host: host} }

func (n *node) workOn(host, item string) progress.Work {
	return progress.Work{Step: n.task.Path, Host: host, Item: item}
}

func (w *pastWork) collectRecordedHosts() {
	for key, recorded := range w.Tasks {
		w.recordedHosts[key.Step] = append(w.recordedHosts[key.Step], key.Host)
		if recorded.Ending == progress.Failed && !recorded.Handled {
			w.failedHosts[key.Host] = true
		}
	}
	for _, hosts := range w.recordedHosts {
		slices.Sort(hosts)
	}
}

// collectPossibleChanges assumes that each item that a task has begun has changed all that it can change.
func (w *pastWork) collectPossibleChanges(n *node) {
	for _, host := range w.recordedHosts[n.task.Path] {
		begun := w.progressOf(n, host).BegunItems
		for _, change := range w.changesOf(n, host, func(item string) bool { return begun[item] }) {
			w.possibleChanges.Add(change)
		}
	}
}

// changesOf lists what a task may change for a host, such as the path of a file. It covers the for_each items for which
// wanted is true. Arguments that depend on the results of other tasks count as unknown.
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
		if n.usesGeneralModule() { // The arguments of a command or file say what it changes.
			args, _ = n.argumentsOf(Scope{Host: w.book.host(host), Item: item})
		}
		changes = append(changes, w.book.changeOf(n, host, n.actsOn(w.book, host).Name, n.footprint(args)))
	}
	return changes
}
