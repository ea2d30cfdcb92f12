package engine

import (
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/internal/flow"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that a run executes a command, writes a file, and then fails. Its resume can see the file on the host, but only the
// journal shows that the command has run (ADR 124). This file reads the journal into a pastWork. Each call then passes three jobs:
//
//  1. factFinder collects the facts, such as "finished" or "edited" (resume_facts.go).
//  2. resumeDecider derives from them, by resume.Decide, whether the call runs again (resume_decision.go).
//  3. hostReview looks at the host, and may turn that decision into a question (resume_review.go).
//
// A progress.Key names a task on one host, and a progress.Work also names one for_each item.
//
// The journal has only digests of arguments. To learn what a finished task did, a resume evaluates it again, with the results
// that the earlier tasks had at the time.
//
// Planning a file again is harmless, but running a command again may not be. The kind of a task follows from its footprint, which
// depends on its arguments. The file modules learn of earlier work through module.Memory, so that they can save a copy before
// they write or remove a file for the second time.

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

	rolledBack syncSet[string]    // the hosts on which another run has rolled this run's upgrade back
	reopened   syncSet[blockHost] // the hosts that a rolling block had finished, but must work on again

	// The output of a finished task may be lost, for example because it was secret. These sets record how the resume handles that.

	unneededOutputs    syncSet[string] // the paths of the tasks whose lost output no unfinished task needs
	regeneratedOutputs syncSet[string] // the paths of the tasks that run again to replace their output

	// Each job of a resume is a type that embeds pastWork. These jobs have state of their own.

	choices resumeChoices
	review  hostReview
	answers answerReview
	repeats repeatReview
	listing resumeListing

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
	}
	w.review = hostReview{pastWork: w}
	w.answers = answerReview{pastWork: w, newAnswers: map[progress.Work]cty.Value{}}
	w.repeats = repeatReview{pastWork: w}
	w.listing = resumeListing{pastWork: w, decisions: map[decisionKey]resume.Item{}}
	entries := blockRewinder{w}.rewindAtEachStop(progressBelow(b.scriptCall.RunbookPath(), e.cfg.Past.Progress)) // This also fills blockFailedAtStop and cleanedUp.
	w.Index = progress.NewIndex(entries)
	w.choices = resumeChoices{pastWork: w, all: w.Choices}
	w.collectRecordedHosts()
	w.runbookEdited = e.cfg.Edited || w.WasEdited || slices.ContainsFunc(b.nodes, w.anyCallHasEditedSource)
	w.choices.applyChoiceToLateDoubts() // The previous process may have stopped with a question, which the user has now answered.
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

// pastCall is a task evaluated for one host and item, together with its progress in the journal.
type pastCall struct {
	node  *node
	call  *call
	scope Scope
	// host is the call's host, or the host that has run a run_once task.
	host     string
	recorded progress.Task
}

// pastCallOf adds the progress in the journal to a call that was evaluated in the scope s.
func (w *pastWork) pastCallOf(n *node, c *call, s Scope) pastCall {
	host, recorded := w.hostAndProgressOf(n, c.host)
	return pastCall{n, c, s, host, recorded}
}

func (pc pastCall) work() progress.Work {
	return pc.node.workOn(pc.host, pc.call.item)
}

// journalKeyOf returns the key of a for_each item. A task without for_each has one nil item.
func journalKeyOf(item *Item) string {
	if item == nil {
		return progress.AnyItem
	}
	return item.Key
}

// ranOnOtherHost reports whether a run_once task has run on another host than the one for which it is evaluated now.
func (pc pastCall) ranOnOtherHost() bool { return pc.call.host != pc.host }

// hasNoRecord reports whether the journal has no progress of the task on this host. The task was not reached, is new, or
// belongs to a block that starts over.
func (pc pastCall) hasNoRecord() bool { return !pc.recorded.HasRecord() }

// hasMadeChange reports whether the journal has a successful change or command of the call.
func (pc pastCall) hasMadeChange() bool { return pc.recorded.HasMade(pc.call.item) }

func (pc pastCall) footprint() traits.Footprint { return footprintOf(pc.call.args) }

// isRead reports whether the call is a read-only command.
func (pc pastCall) isRead() bool { return isRead(pc.footprint()) }

// argumentsDigest returns the digest of the call's present arguments, in the form that the journal stores.
func (w *pastWork) argumentsDigest(pc pastCall) string {
	return w.book.identities.Of(pc.call.args, pc.node.task.Sensitive)
}

// isFinishedCommand reports whether the call has run the site's own code, whose effect pxrun cannot check.
func (pc pastCall) isFinishedCommand() bool {
	return pc.call.runs() && pc.hasMadeChange() && pc.footprint().Writes == traits.Anything
}

// runs reports whether the call could be evaluated, and its condition is true.
func (c *call) runs() bool { return c.known() && c.skip == "" }

func (w *pastWork) hostsOf(n *node, results map[string]TaskResult) []string {
	hosts, _, _ := w.engine.selectHosts(w.book, n, Scope{Results: results})
	return hosts
}

// callsOf evaluates all items of a task for a host. A for_each that cannot be evaluated gives one unknown call.
func (w *pastWork) callsOf(n *node, host string, results map[string]TaskResult) (calls []pastCall) {
	items, unknown, problems := w.engine.itemsOf(w.book, n, host, results)
	if unknown != nil || problems.HasErrors() {
		return []pastCall{w.pastCallOf(n, &call{host: host, unknown: "for_each is not known"}, Scope{})}
	}
	for _, item := range items {
		scope := w.engine.scope(w.book, n, w.book.host(host), item, results)
		calls = append(calls, w.pastCallOf(n, n.evaluate(scope, n.task.When), scope))
	}
	return calls
}

// originalResults returns the results that commands, files and similar tasks had when the run stopped. It omits the tasks of
// Proxmox modules, which a resume plans again, and the tasks that no expression refers to.
func (w *pastWork) originalResults() map[string]TaskResult {
	cache := &w.originalResultsCache
	cache.once.Do(func() {
		for _, n := range w.book.nodes {
			if n.task.Unreferenced || !n.usesGeneralModule() {
				continue
			}
			hosts := map[string]HostResult{}
			for _, host := range w.book.hosts {
				if n.includes(host) {
					hosts[host] = w.rebuildResult(n, host, cache.results.view(), nil)
				}
			}
			cache.results.put(n.task, hosts)
		}
	})
	return cache.results.view()
}

// rebuildResult rebuilds the result of a finished task on a host. results are those of the earlier tasks, which its for_each may
// use. The optional map outputs replaces the stored outputs of some items, to try out the effect of other values.
func (w *pastWork) rebuildResult(n *node, host string, results map[string]TaskResult, outputs map[progress.Work]cty.Value) HostResult {
	ranOn, recorded := w.hostAndProgressOf(n, host)
	items, unknown, problems := w.engine.itemsOf(w.book, n, host, results)
	if !recorded.IsDone() || unknown != nil || problems.HasErrors() {
		return n.unknownResult()
	}
	parts := make([]HostResult, len(items))
	for i, item := range items {
		key := journalKeyOf(item)
		parts[i] = w.itemResult(n, ranOn, &call{item: key}, recorded)
		if value, replaced := outputs[n.workOn(ranOn, key)]; replaced {
			parts[i] = HostResult{Status: event.OK, Outputs: value}
		}
	}
	return joinResults(items, parts)
}

// isRead reports whether a footprint belongs to a read-only command.
func isRead(f traits.Footprint) bool { return f.Reads == traits.Anything && f.Writes == traits.Nothing }

// isUnguardedCommand reports whether a footprint belongs to a command that writes, and has neither `creates` nor `unless`.
func isUnguardedCommand(f traits.Footprint) bool {
	return f.Writes == traits.Anything && !f.HasGuard()
}

// declaresState reports whether a task compares the host with a desired state, such as "nginx is running". A command does not
// count, even if its `creates` reads the host.
func (n *node) declaresState(f traits.Footprint) bool {
	return n.spec.Purpose == module.State && f.Reads == traits.System && !f.IsCommand
}

// isImperative reports whether a task writes without such a comparison, as "restart nginx" does. If args is nil, the module's
// default arguments apply.
func (n *node) isImperative(args any) bool {
	f := n.footprint(args)
	isCheckOrDrain := !n.affectsLaterTasks()
	return !isCheckOrDrain && f.Writes != traits.Nothing && !n.declaresState(f)
}

// The next four functions depend only on the task's module. A general module is one that is not specific to Proxmox VE.

// writesFiles reports whether the module writes only the paths that the task names, and performs no action such as a command.
func (n *node) writesFiles() bool {
	return !n.performsAction() && n.footprintOfModule().Writes == traits.Listed
}

// managesFile narrows writesFiles to the general modules that also compare the file with a desired state, such as file,
// template and line.
func (n *node) managesFile() bool {
	return n.usesGeneralModule() && n.writesFiles() && n.declaresState(n.footprintOfModule())
}

// changesMoreThanFiles reports whether the task runs a command, or manages something like a service or a package.
func (n *node) changesMoreThanFiles() bool {
	return n.usesGeneralModule() && !n.writesFiles() && n.affectsLaterTasks()
}

// isAssertion reports whether the task only tests a condition, as the module assert does.
func (n *node) isAssertion() bool {
	return n.usesGeneralModule() && n.spec.Purpose == module.Check && n.footprintOfModule().Writes == traits.Nothing
}

// The last two functions depend on where the task is written.

// isUserTask reports whether the task is neither in a built-in runbook nor in a hook. A resume asks the user about such tasks.
func (n *node) isUserTask() bool {
	isInBuiltInRunbook := n.task.Procedure != ""
	return !isInBuiltInRunbook && !n.isHookTask()
}

// isHookTask reports whether the task is in a hook, or runs between the hosts of a rolling block.
func (n *node) isHookTask() bool { return n.task.Aside }

// HasEarlierChange reports whether any task began a change with a matching ID before this resume.
func (t *target) HasEarlierChange(matches func(id string) bool) bool {
	past := t.e.cfg.Past
	return past != nil && slices.ContainsFunc(past.Progress, func(entry progress.Entry) bool {
		return entry.Kind == progress.Began && matches(entry.Change)
	})
}

// RepeatsWork reports whether this task began the change, or was completed on this host, before this resume.
func (t *target) RepeatsWork(changeID string) bool {
	// A Lua script knows this from its own record of calls, even if an edit has renamed the task.
	if t.b.scriptCall.FinishedBefore() {
		return true
	}
	past := t.e.cfg.Past
	return past != nil && slices.ContainsFunc(past.Progress, func(entry progress.Entry) bool {
		if entry.Step != t.n.task.Path {
			return false
		}
		if entry.Kind == progress.Began { // In a loop, the recorded ID ends with "[ITEM]".
			return entry.Change == changeID || strings.HasPrefix(entry.Change, changeID+"[")
		}
		// A task with run_once is completed for all hosts by any one of them.
		return entry.Kind == progress.Completed && (entry.Host == t.Host().Name || t.n.once())
	})
}

// NoteWritten keeps only a short checksum, and only on the controller, because the content may be secret.
func (t *target) NoteWritten(path, sum string) {
	if store := t.e.cfg.Outputs; store != nil {
		_ = store.SaveOutputs(t.writtenKey(path), []byte(resume.Checksum(t.e.cfg.RunID, sum))) // without it, a resume saves a copy
	}
}

// HasWritten compares with the record of NoteWritten.
func (t *target) HasWritten(path, sum string) bool {
	stored := t.e.loadRecord(t.writtenKey(path))
	return sum != "" && string(stored) == resume.Checksum(t.e.cfg.RunID, sum)
}

func (t *target) writtenKey(path string) string { return "written " + t.Host().Name + "/" + path }
