package engine

import (
	"cmp"
	"slices"
	"sync"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A resume plans again from the current state of the hosts. That state does not show whether a command has run, or what a
// task read before later tasks changed the host. pastWork gets both from the journal (ADR 124). This file builds pastWork
// and looks up earlier results. resume_decision.go uses it to decide what runs again.
//
// A book is the runbook as a flat list, and a node is one task of that list. A call is a task evaluated for one host and
// for_each item. A read is a read-only command of the site, and its answer is its output. A doubt is a case in which the
// user must choose between continuing and starting over.

// pastWork describes what the earlier processes of a resumed run have done. It is nil if the run is not resumed.
type pastWork struct {
	e *Engine
	b *book
	progress.Index
	// changed holds what the earlier processes may have changed.
	changed certainty.Changes
	// failed is the set of hosts on which a task has failed without being ignored or rescued.
	failed map[string]bool
	// hostsOf lists the hosts for which each step has an entry.
	hostsOf map[string][]string
	// retried has the paths of the failed tasks that the run has gone past, and of all tasks that build on their results or files.
	retried map[string]bool
	// lost has the paths of the tasks that run again for lack of their outputs.
	lost sync.Map
	// overwritten has the progress.Work of each read whose lost answer the run has replaced.
	overwritten sync.Map
	// reviewed has the progress.Work of each call that the plan has compared with its host. The run checks the others.
	reviewed sync.Map
	// unneeded has the paths of the tasks whose outputs are lost, and are used only by completed tasks.
	unneeded sync.Map
	// rolledBack has the hosts on which another run has rolled this run's upgrade back.
	rolledBack sync.Map
	// blocks has the tasks of each outermost block.
	blocks map[*flow.Block][]*node
	// cleanedUp has the finished tasks of failed blocks whose rescue or always section has run. awaitsRetry maps all tasks
	// of those blocks to how often the run had stopped by then, until the block starts again.
	cleanedUp   map[progress.Key]bool
	awaitsRetry map[progress.Key]int
	// edited says that the runbook was edited before this resume, or before an earlier one.
	edited bool
	// reopened has each blockHost on which finished work starts over.
	reopened sync.Map
	// causes has the causeOfWork of the planned tasks, by progress.Key.
	causes sync.Map
	// first caches the value of originalResults.
	first struct {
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
		e: e, b: b, blocks: b.tasksByBlock(), failed: map[string]bool{}, hostsOf: map[string][]string{},
		cleanedUp: map[progress.Key]bool{}, awaitsRetry: map[progress.Key]int{},
		newAnswers: map[progress.Work]cty.Value{}, decisions: map[decisionKey]resume.Item{},
	}
	w.Index = progress.NewIndex(w.withoutFailedBlocks(e.cfg.Past.Progress))
	for key, t := range w.Tasks {
		w.hostsOf[key.Step] = append(w.hostsOf[key.Step], key.Host)
		if t.Ending == progress.Failed && !t.Handled {
			w.failed[key.Host] = true
		}
	}
	w.edited = e.cfg.Edited || w.WasEdited || slices.ContainsFunc(b.nodes, w.hasEditedSources)
	w.answerLateDoubts()
	w.retried = map[string]bool{}
	for _, n := range b.nodes {
		w.retried[n.task.Path] = len(w.failed) > 0 && w.isRetried(n)
		slices.Sort(w.hostsOf[n.task.Path])
		for _, host := range w.hostsOf[n.task.Path] {
			begun := w.progressOf(n, host).BegunItems
			for _, change := range w.changesOf(n, host, func(item string) bool { return begun[item] }) {
				w.changed.Add(change)
			}
		}
	}
	return w
}

// isRetried reports whether a task belongs in w.retried. The earlier tasks must already be in that map.
func (w *pastWork) isRetried(n *node) bool {
	hasFailed := func(host string) bool {
		return w.progressOf(n, host).Ending == progress.Failed && !w.shouldReplayInBlock(n, host)
	}
	if n.task.OnFailure != Stop && slices.ContainsFunc(w.hostsOf[n.task.Path], hasFailed) {
		return true
	}
	sharesFile := func(earlier *node) bool {
		same := func(host string) bool { return w.writeSameFile(earlier, n, host) }
		return w.retried[earlier.task.Path] && slices.ContainsFunc(w.hostsOf[n.task.Path], same)
	}
	usesResult := slices.ContainsFunc(n.task.refers(nil), func(r Ref) bool { return w.retried[r.Path] })
	return usesResult || slices.ContainsFunc(w.b.nodes[:n.index], sharesFile)
}

// changesOf lists what the items of a task may change for a host. Arguments that depend on results count as unknown.
func (w *pastWork) changesOf(n *node, host string, wanted func(item string) bool) (changes []certainty.Change) {
	if w.b.host(host) == nil {
		return nil
	}
	items, fixed := n.inventoryItems(w.b.host(host))
	if !fixed {
		items = []*Item{nil}
	}
	for _, item := range items {
		if !wanted(cmp.Or(item, &Item{}).Key) {
			continue
		}
		var args any
		if n.isGeneral() {
			args, _ = n.argumentsOf(Scope{Host: w.b.host(host), Item: item})
		}
		changes = append(changes, w.b.changeOf(n, host, n.actsOn(w.b, host).Name, n.footprint(args)))
	}
	return changes
}

// taskOn is the progress of a task for a host. For a run_once task, it is that of the host that has run it.
func (w *pastWork) taskOn(n *node, host string) (subject string, t progress.Task) {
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

// isRead reports whether a footprint belongs to a read-only command of the site, which may read anything and writes
// nothing.
func isRead(f traits.Footprint) bool { return f.Reads == traits.Anything && f.Writes == traits.Nothing }

// itemResult rebuilds the result of a call from the journal and the stored outputs.
func (w *pastWork) itemResult(n *node, host string, c *call, t progress.Task) HostResult {
	r := HostResult{Status: event.OK, Outputs: w.e.loadOutputs(n, approvedKey{n.task.Path, host, c.item})}
	switch {
	case t.ChangedItems[c.item] && n.spec.Purpose != module.Check && !n.neverChanges(c):
		r.Status = event.Changed
		r.Changed = true
	case t.Ending == progress.Skipped || c.skip != "":
		r.Status = event.Skipped
	}
	return r
}

// hasRepairedFailure reports whether a task of a rolling block has failed on a host, and a later task handles that
// failure.
func (w *pastWork) hasRepairedFailure(block *Rolling, host string) bool {
	return w != nil && w.failed[host] && slices.ContainsFunc(w.b.nodes, func(n *node) bool {
		return n.block == block && n.repaired && w.progressOf(n, host).Ending == progress.Failed
	})
}

// endingOf is how a task has ended on a host, without its outputs. It reports false unless the task changed or failed.
func (w *pastWork) endingOf(n *node, host string) (HostResult, bool) {
	t := w.progressOf(n, host)
	changed := t.ChangedItems[""] && n.spec.Purpose != module.Check // The key "" stands for the whole task.
	if t.Ending == progress.Failed {
		return HostResult{Status: event.Failed, Failed: true, Changed: changed}, true
	}
	return HostResult{Status: event.Changed, Changed: true}, changed && t.IsDone()
}

// resultOf is the result of a task on a host that this process leaves alone: the one that it had, or else "skipped".
func (w *pastWork) resultOf(n *node, host string) HostResult {
	if text := w.handledFailure(n, host); text != "" {
		stored := cmp.Or(w.loadFailure(n, host, ""), &replayedError{Status: event.Failed})
		return HostResult{Status: stored.Status, Failed: true, Error: text, Outputs: stored.outputs()}
	}
	if w != nil && n.task.Items == nil {
		if subject, t := w.taskOn(n, host); t.IsDone() {
			return w.itemResult(n, subject, &call{}, t)
		}
	}
	return HostResult{Status: event.Skipped}
}
