package engine

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/flow"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// A resume plans again from the current state of the hosts. That state does not show whether a command has run, or
// what a task read before later tasks changed the host. This file gets both from the journal; see ADR 124. In the
// resume files, a call is a task evaluated for one host and item. A read is a read-only command of the site, and its
// answer is its output. A doubt is a case in which the user must choose between continuing and starting over.

// pastWork describes what the earlier processes of a resumed run have done. It is nil if the run is not resumed.
type pastWork struct {
	e *Engine
	b *book
	progress.Index
	// changed has what those processes may have changed, and failed the hosts on which a task has failed.
	changed certainty.Changes
	failed  map[string]bool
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
	first  struct {
		once    sync.Once
		results results
	}

	// mu also guards Index.Choices.
	mu         sync.Mutex
	newAnswers map[progress.Work]cty.Value
	decisions  map[decisionKey]resume.Item
}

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
			begun := w.Tasks[progress.Key{Step: n.task.Path, Host: host}].BegunItems
			for _, change := range w.changesOf(n, host, func(item string) bool { return begun[item] }) {
				w.changed.Add(change)
			}
		}
	}
	return w
}

func (w *pastWork) isRetried(n *node) bool {
	hasFailed := func(host string) bool {
		return w.Tasks[progress.Key{Step: n.task.Path, Host: host}].Ending == progress.Failed && !w.shouldReplayInBlock(n, host)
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
	t = w.Tasks[progress.Key{Step: n.task.Path, Host: host}]
	if !n.once() {
		return host, t
	}
	for _, other := range w.hostsOf[n.task.Path] {
		theirs := w.Tasks[progress.Key{Step: n.task.Path, Host: other}]
		onlyTheyRan := t.LastChange == 0 && theirs.Ending == progress.Completed && t.Ending != progress.Completed
		if theirs.LastChange > t.LastChange || onlyTheyRan {
			host = other
			t = theirs
		}
	}
	return host, t
}

// resumption is the decision on how to resume a task for one host and item.
type resumption struct {
	// decision is the zero value for a task that is simply planned again. oldValue and newValue are what differs.
	decision           resume.Decision
	oldValue, newValue string
	keepsOld, oldLost  bool
	// result is the one that the task had, as far as it is known.
	result HostResult
	// superseded says that the task was completed and must not be planned again, since later tasks have changed what it reads.
	// If that is only assumed, doubt is the later change.
	superseded bool
	doubt      *certainty.Change
	// made reports whether a change that cannot be read back was made and must not be repeated. It may be nil.
	made func(id string) bool
	// ownAnswer is the digest of the output that a read returns because of the run's own later changes. If the read
	// returns that output again, its original output is used instead.
	ownAnswer string
	// ranUnchanged says that the command has run, and did not count as a change.
	ranUnchanged bool
	// failure is set if the task fails as it did before, and is not tried again.
	failure *replayedError
	// problem is why the run cannot be resumed by this process.
	problem error
}

// covers reports whether all changes of a plan are commands or restarts that were made before the resume.
func (r resumption) covers(changes []module.Change) bool {
	return r.made != nil && len(changes) > 0 && !slices.ContainsFunc(changes, func(c module.Change) bool {
		return isVerifiable(c) || c.Asks || !r.made(c.ID)
	})
}

// changedBefore reports whether later tasks see the task as changed, because of an earlier process of the run.
func (t *target) changedBefore() bool {
	return t.resumed.result.Changed || (t.madeBefore && !t.resumed.ranUnchanged)
}

// decideResumption decides whether a call is skipped, repeated or in doubt. fresh has the tasks that make changes in
// this process.
func (w *pastWork) decideResumption(n *node, c *call, s Scope, fresh *freshChanges) (r resumption) {
	if w == nil || w.b.repeatsOnResume(n) {
		return r
	}
	pc := w.pastCallOf(n, c, s)
	if result, applies := w.resultWithoutOutput(n, c); applies {
		return resumption{superseded: true, result: result}
	}
	if w.Temporary[n.task.Path] {
		return resumption{decision: resume.Decide(resume.History{Finished: pc.recorded.IsDone(), Undone: true}, "")}
	}
	if !n.isGeneral() { // the hosts show its state
		if !w.e.cfg.Edited && !w.startsOver(n, pc.host, pc.recorded.Latest()) {
			r, _ = w.resumeInBlock(n, c, s, fresh)
		}
		return r
	}
	if w.keepsFile(pc, fresh) {
		return w.skipCall(pc, resume.Decision{Action: resume.Skip, Reason: resume.WorkReverted})
	}
	r = w.resumeGeneral(pc, fresh)
	if moved := w.checkSameLoopItem(pc, r.decision); moved != nil {
		return resumption{problem: moved}
	}
	if w.reopensHost(pc, r.decision, fresh) {
		w.reopened.Store(blockHost{n.block, c.host}, true)
	}
	return r
}

// resumeGeneral applies the rules of package resume to a call.
func (w *pastWork) resumeGeneral(pc pastCall, fresh *freshChanges) resumption {
	choice := w.choiceOn(pc)
	if choice.Action == resume.StartOver || usesCurrentAnswer(choice) {
		return w.repeatCall(pc, choice.Decision)
	}
	h := w.historyOf(pc, fresh)
	if decision, applies := w.decideOnRepetition(pc, h.History); applies {
		if decision.Action == resume.StartOver {
			return w.repeatCall(pc, decision)
		}
		return w.skipCall(pc, decision)
	}
	if !h.FollowsChange && !h.CleanedUp {
		if r, applies := w.resumeWithOtherArguments(pc, h.History); applies {
			return r
		}
	}
	decision := w.decide(pc, h.History, h.occasions)
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	if decision.Reason == resume.EditOfFinishedHost || decision.Reason == resume.EditOfFinishedBlock {
		return w.skipCall(pc, decision)
	}
	mayNowPass := h.Edited || (w.edited && h.FollowsChange) || w.startsOver(pc.node, pc.host, pc.recorded.Latest())
	if mayNowPass {
		return w.repeatCall(pc, decision)
	}
	r, inBlock := w.resumeInBlock(pc.node, pc.call, pc.scope, fresh)
	switch {
	case inBlock:
	case h.FollowsChange:
		r = w.repeatCall(pc, decision)
	default:
		r = w.reuseResult(pc)
	}
	r.decision = cmp.Or(r.decision, decision)
	return r
}

// resumeWithOtherArguments decides on a call that differs from the recorded one although its work was not edited: it has
// moved within its for_each, or a read has got a new answer.
func (w *pastWork) resumeWithOtherArguments(pc pastCall, h resume.History) (_ resumption, applies bool) {
	finished := resume.Decide(resume.History{Finished: true}, "")
	choice, renewed := w.choiceOnAnswer(pc)
	isSameWork := renewed && h.Finished && pc.call.known() && !w.hasNewList(pc)
	if isSameWork && w.compareArguments(pc) != identity.Same {
		_, wasPerformed := pc.recorded.Identities[pc.call.item]
		isWork := pc.node.causesWork() && !isRead(footprintOf(pc.call.args)) && (wasPerformed || pc.recorded.HasMade(pc.call.item))
		if isWork && choice.Action == resume.Skip {
			return w.skipCall(pc, choice.Decision), true
		}
		if isWork {
			return w.repeatCall(pc, choice.Decision), true
		}
		return w.repeatCall(pc, finished), true
	}
	if !h.Edited {
		return resumption{}, false
	}
	result, moved := w.resultOfMovedItem(pc)
	return resumption{decision: finished, superseded: true, result: result}, moved
}

func (w *pastWork) skipCall(pc pastCall, decision resume.Decision) resumption {
	return resumption{decision: decision, superseded: true, result: w.itemResult(pc.node, pc.host, pc.call, pc.recorded)}
}

// repeatCall lets a call be planned as in a new run. Later tasks still see its earlier change.
func (w *pastWork) repeatCall(pc pastCall, decision resume.Decision) resumption {
	r := resumption{decision: decision}
	if pc.recorded.Latest() > 0 {
		r.result = w.itemResult(pc.node, pc.host, pc.call, pc.recorded)
		r.problem = w.checkCondition(pc.node, pc.call, pc.recorded)
	}
	if decision.Reason == resume.FollowsChange && r.result.Outputs != cty.NilVal && w.isUnchangedRead(pc) {
		r.ownAnswer = w.loadAnswer(pc).Digest
	}
	return r
}

func (w *pastWork) isUnchangedRead(pc pastCall) bool {
	return isRead(footprintOf(pc.call.args)) && w.compareArguments(pc) == identity.Same && !w.failedCheckUses(pc.node, pc.host)
}

// reuseResult keeps as much of a call's earlier result as is recorded.
func (w *pastWork) reuseResult(pc pastCall) (r resumption) {
	n, c, host, t := pc.node, pc.call, pc.host, pc.recorded
	if r.failure = w.failureToReplay(n, c); r.failure != nil || t.Latest() == 0 {
		return r
	}
	if hasRun := t.IsDone() && t.Ending == progress.Completed; n.once() && !hasRun && w.hasFinishedHost(n, c.host) {
		return resumption{superseded: true, result: HostResult{Status: event.Skipped}} // a host that is not finished will run it
	}
	if w.failedCheckUses(n, host) {
		return w.repeatCall(pc, resume.Decide(resume.History{}, ""))
	}
	r = w.repeatCall(pc, resume.Decision{})
	r.ranUnchanged = t.UnchangedItems[c.item]
	footprint := footprintOf(c.args)
	ran := r.result.Changed || r.ranUnchanged
	hadOutputs := r.result.Status != event.Skipped && (ran || !footprint.OutputsOfChange)
	outputsLost := n.outputsUsed() && hadOutputs && r.result.Outputs == cty.NilVal
	superseded, doubt := w.isSuperseded(n, host, c, t)
	servesComparison := w.e.cfg.Edited && !n.isImperative(c.args)
	switch {
	case !outputsLost:
		r.superseded = superseded
		r.doubt = doubt
		r.made = func(id string) bool { return w.isStillValid(n, host, t.Made[w.changeID(n, id, c.host, host)]) }
	case !superseded && !ran:
	case !servesComparison && t.IsDone() && !w.needsOutput(n, host):
		w.unneeded.Store(n.task.Path, true)
		r.superseded = true
	default:
		r.decision = resume.Decide(resume.History{Finished: true, OutputLost: true}, "")
		r.problem = cmp.Or(r.problem, w.checkGuardedUsers(n, c, footprint))
		w.noteLostOutput(n, host)
	}
	return r
}

// isRead reports whether a footprint belongs to a read-only command of the site, which may read anything and writes
// nothing.
func isRead(f traits.Footprint) bool { return f.Reads == traits.Anything && f.Writes == traits.Nothing }

// failedCheckUses reports whether an assertion has failed on the result of a task, and the run has ended. Somebody may
// have fixed the cause, so that result must not be used again.
func (w *pastWork) failedCheckUses(n *node, host string) bool {
	if n.task.Unreferenced || len(w.failed) == 0 {
		return false
	}
	return slices.ContainsFunc(w.b.usersOf(n), func(user *node) bool {
		hosts := w.hostsOf[user.task.Path]
		if slices.Contains(hosts, host) && !n.once() {
			hosts = []string{host}
		}
		return user.spec.Purpose == module.Check && n.outputsUsed() && slices.ContainsFunc(hosts, func(h string) bool {
			key := progress.Key{Step: user.task.Path, Host: h}
			return w.Tasks[key].Ending == progress.Failed && !w.FailedBeforeKill(key)
		})
	})
}

// changeID is the ID that a change had when a run_once task ran for another host.
func (w *pastWork) changeID(n *node, id, now, then string) string {
	if rest, found := strings.CutPrefix(id, n.machineOf(now)+"/"); found {
		return n.machineOf(then) + "/" + rest
	}
	return id
}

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

// isSuperseded reports whether a task was completed, and the run's own later work may have changed what the task reads.
// If it declares a state and nothing shows that the later work concerns that state, doubt is that work.
func (w *pastWork) isSuperseded(n *node, host string, c *call, t progress.Task) (superseded bool, doubt *certainty.Change) {
	waitsForItsHost := n.once() && n.block != nil && t.Ending == progress.Skipped && t.LastChange == 0
	if waitsForItsHost || !t.IsDone() {
		return false, nil
	}
	footprint := footprintOf(c.args)
	declaresState := n.declaresState(footprint)
	hostFinished := n.block != nil && w.e.finishedBefore(w.b, n.block, c.host)
	if host != c.host || (hostFinished && !declaresState) {
		return true, nil
	}
	if !w.isStillValid(n, host, t.End) {
		return false, nil
	}
	later := func(change *certainty.Change) bool {
		if change.Task == n.index {
			return n.sharesWork(change, host)
		}
		if declaresState && w.revertsForRetry(n, change) {
			return false
		}
		// A host that has failed is read again, unless it was changed itself: somebody may have fixed the cause.
		elsewhere := change.Subject != host && change.Host != n.actsOn(w.b, host).Name
		laterHost := hostFinished && change.Subject != host && w.b.nodes[change.Task].block == n.block
		return laterHost || (change.Task > n.index && (!elsewhere || !w.failed[host]))
	}
	reader := n.readerOf(n.actsOn(w.b, host).Name, footprint)
	checksAgain := declaresState && w.restoresState(n, c, func(wanted func(*certainty.Change) bool) *certainty.Change {
		return w.changed.Affecting(reader, func(change *certainty.Change) bool { return later(change) && wanted(change) })
	})
	if n.task.NeedsFacts && !checksAgain && n.changeOfFacts(host, w.changed.Affecting, later) != nil {
		return true, nil
	}
	if !c.known() || c.skip != "" {
		return false, nil
	}
	namesIt := func(change *certainty.Change) bool {
		return later(change) && (change.Reach == traits.Listed || w.b.nodes[change.Task].spec.Name == n.spec.Name)
	}
	if declaresState && w.changed.Affecting(reader, namesIt) != nil {
		return true, nil
	}
	cause := w.changed.Affecting(reader, later)
	if !declaresState {
		return cause != nil, nil
	}
	return cause != nil && !checksAgain, cause
}

// sharesWork reports whether a change of the task itself may have come after its work for a host: that of another item,
// or of another host on the same delegate.
func (n *node) sharesWork(change *certainty.Change, host string) bool {
	if change.Subject == host {
		return n.task.Items != nil
	}
	return n.isDelegated()
}

// hasRepairedFailure reports whether a task of a rolling block has failed on a host, and a later task handles that
// failure.
func (w *pastWork) hasRepairedFailure(block *Rolling, host string) bool {
	return w != nil && w.failed[host] && slices.ContainsFunc(w.b.nodes, func(n *node) bool {
		return n.block == block && n.repaired && w.Tasks[progress.Key{Step: n.task.Path, Host: host}].Ending == progress.Failed
	})
}

// endingOf is how a task has ended on a host, without its outputs. It reports false unless the task changed or failed.
func (w *pastWork) endingOf(n *node, host string) (HostResult, bool) {
	t := w.Tasks[progress.Key{Step: n.task.Path, Host: host}]
	changed := t.ChangedItems[""] && n.spec.Purpose != module.Check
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
