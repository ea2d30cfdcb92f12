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
// The type node is a task. A progress.Key names a task on one host, and a progress.Work also names one for_each item.

// pastWork is what a resume knows about the earlier processes of its run. It is nil if the run is not resumed.
type pastWork struct {
	engine *Engine
	book   *book

	progress.Index // the journal's entries, by task and host
	journalConclusions
	resumeFindings

	// mu guards the next two maps, and Index.Choices.
	mu         sync.Mutex
	newAnswers map[progress.Work]cty.Value // the outputs of the read-only commands that this resume has repeated
	decisions  map[decisionKey]resume.Item // the decisions that the plan shows to the user

	originalResultsCache struct {
		once    sync.Once
		results results
	}
}

// journalConclusions is what readPastWork derives from the journal and the runbook, without reading any host.
type journalConclusions struct {
	// runbookEdited says that the runbook was edited before this resume, or before an earlier one.
	runbookEdited bool
	// recordedHosts maps the path of a task to the sorted hosts for which the journal mentions the task.
	recordedHosts map[string][]string
	// failedHosts has the hosts with a failure that was neither ignored nor rescued.
	failedHosts map[string]bool
	// inLateRetry says, by path, whether a task is retried after the run has continued past its failure, or builds on such a task.
	inLateRetry map[string]bool
	// possibleChanges has everything that the earlier processes may have changed.
	possibleChanges certainty.Changes

	// A block works like try, catch and finally. If a block has failed and its cleanup has run, the resume starts it again.

	// tasksOfBlock has the tasks of each outermost block.
	tasksOfBlock map[*flow.Block][]*node
	// blockFailedAtStop has the tasks of the blocks that must start again. The value is 1 if the block's failure belongs to the
	// first time that the run stopped, 2 for the second time, and so on.
	blockFailedAtStop map[progress.Key]int
	// cleanedUp has the finished tasks of failed blocks, whose work the cleanup may have reverted.
	cleanedUp map[progress.Key]bool
}

// resumeFindings starts empty. The other resume_*.go files fill it concurrently, as the resume examines its hosts.
type resumeFindings struct {
	// reviewed is the set of progress.Work that the plan has compared with the hosts. The run compares the rest.
	reviewed sync.Map
	// causes maps each progress.Key with a planned change to a causeOfWork, which says whether later commands run again.
	causes sync.Map

	// The output of a finished task may be lost, for example because it was secret. These sets say what follows from that.

	regeneratedOutputs sync.Map // task paths: the task runs again to produce the output
	unneededOutputs    sync.Map // task paths: no unfinished task needs the output
	overwrittenReads   sync.Map // progress.Work: the resume refuses, because the run has changed the value that was read

	// These sets concern the hosts of rolling blocks.

	rolledBack sync.Map // host names: another run has rolled this run's upgrade back
	reopened   sync.Map // blockHost: the block had finished the host, but must work on it again
}

// readPastWork reads the journal of a resumed run. It returns nil for a new run.
func (e *Engine) readPastWork(b *book) *pastWork {
	if e.cfg.Past == nil {
		return nil
	}
	w := &pastWork{engine: e, book: b, newAnswers: map[progress.Work]cty.Value{}, decisions: map[decisionKey]resume.Item{}}
	w.journalConclusions = journalConclusions{
		recordedHosts:     map[string][]string{},
		failedHosts:       map[string]bool{},
		inLateRetry:       map[string]bool{},
		tasksOfBlock:      b.tasksByBlock(),
		blockFailedAtStop: map[progress.Key]int{},
		cleanedUp:         map[progress.Key]bool{},
	}
	entries := w.withoutFailedBlocks(e.cfg.Past.Progress) // This also fills blockFailedAtStop and cleanedUp.
	w.Index = progress.NewIndex(entries)
	w.collectRecordedHosts()
	w.runbookEdited = e.cfg.Edited || w.WasEdited || slices.ContainsFunc(b.nodes, w.anyCallHasEditedSource)
	w.applyChoiceToLateDoubts() // The previous process may have stopped with a question, which the user has now answered.
	for _, n := range b.nodes {
		w.inLateRetry[n.task.Path] = len(w.failedHosts) > 0 && w.belongsToLateRetry(n)
		slices.Sort(w.recordedHosts[n.task.Path])
		w.collectPossibleChanges(n)
	}
	return w
}

// progressOf returns what the journal says about a task on a host.
func (w *pastWork) progressOf(n *node, host string) progress.Task {
	return w.Tasks[n.keyOn(host)]
}

func (n *node) keyOn(host string) progress.Key { return progress.Key{Step: n.task.Path, Host: host} }

func (w *pastWork) collectRecordedHosts() {
	for key, recorded := range w.Tasks {
		w.recordedHosts[key.Step] = append(w.recordedHosts[key.Step], key.Host)
		if recorded.Ending == progress.Failed && !recorded.Handled {
			w.failedHosts[key.Host] = true
		}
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
