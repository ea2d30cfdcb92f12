package engine

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// This file derives a resume.History for each task from the journal: whether the task has finished, was edited, or may
// have been reverted. resume.Decide uses it to skip, repeat or ask. resume_answers.go adds what the hosts show, and
// resume.go defines the terms.

// pastCall is a task evaluated for one host and item, together with its progress in the journal.
type pastCall struct {
	n     *node
	c     *call
	scope Scope
	// host is the call's host, or the host that has run a run_once task.
	host string
	t    progress.Task
}

func (w *pastWork) pastCallOf(n *node, c *call, s Scope) pastCall {
	host, t := w.taskOn(n, c.host)
	return pastCall{n, c, s, host, t}
}

func (pc pastCall) work() progress.Work {
	return progress.Work{Step: pc.n.task.Path, Host: pc.host, Item: pc.c.item}
}

// isFinishedCommand reports whether the call has run the site's own code, whose effect pxrun cannot check.
func (pc pastCall) isFinishedCommand() bool {
	return pc.c.runs() && pc.t.HasMade(pc.c.item) && footprintOf(pc.c.args).Writes == traits.Anything
}

// isUnguardedCommand reports whether a footprint belongs to a command without a guard, that is, without creates or
// unless.
func isUnguardedCommand(f traits.Footprint) bool {
	return f.Writes == traits.Anything && f.Reads == traits.Nothing
}

func (c *call) runs() bool { return c.known() && c.skip == "" }

// isImperative reports whether a task acts whatever the state is, as a command or a restart does.
func (n *node) isImperative(args any) bool {
	f := n.footprint(args)
	return n.causesWork() && f.Writes != traits.Nothing && !n.declaresState(f)
}

// historyOf returns the input of resume.Decide for a call, and the strings that identify this occurrence of each
// doubt.
func (w *pastWork) historyOf(pc pastCall, fresh *freshChanges) (resume.History, occasions) {
	n := pc.n
	h := resume.History{Finished: pc.t.IsDone() || (n.task.Items != nil && pc.t.HasMade(pc.c.item))}
	outdated := pc.t.IsDone() && !n.once() && !w.isStillValid(n, pc.host, pc.t.End)
	h.FollowsChange = outdated || w.startsOver(n, pc.host, pc.t.Latest()) || fresh.requiresRerun(w.b, n, pc.host, pc.scope)
	h.Edited = w.hasNewArguments(pc) || (w.hasNewList(pc) && w.compareArguments(pc) != identity.Same)
	when := occasions{}
	if pc.c.runs() && (w.edited || w.hasEditedSource(pc)) {
		w.addEdits(&h, pc)
		when[resume.EditOfFinishedHost] = w.b.identities.Of(pc.c.args, n.task.Sensitive)
		h.BlockFinished = h.Edited && w.isInFinishedBlock(pc, fresh)
		when[resume.EditOfFinishedBlock] = when[resume.EditOfFinishedHost]
		when[resume.EditUnknown] = when[resume.EditOfFinishedHost]
	}
	if w.cleanedUp[progress.Key{Step: n.task.Path, Host: pc.host}] && pc.t.Latest() == 0 {
		h.Finished = true
		h.CleanedUp = true
	}
	if w.mayAsk(n) && pc.isFinishedCommand() && !w.isDecidedByGuard(pc) && !w.mayBeReverted(n, pc.host) {
		when[resume.MayHavePrepared] = w.failedBlockAfter(pc) + w.editedBlockAfter(pc)
		when[resume.ChangesAfterFailure] = w.changesAfterFailure(pc)
		h.MayHavePrepared = when[resume.MayHavePrepared] != ""
		h.ChangesAfterFailure = when[resume.ChangesAfterFailure] != ""
	}
	return h, when
}

// isDecidedByGuard reports whether a command's creates or unless condition showed that its work was still in effect
// when the run stopped.
func (w *pastWork) isDecidedByGuard(pc pastCall) bool {
	return footprintOf(pc.c.args).Reads != traits.Nothing && w.stateAtStop(pc.n, pc.work()) == progress.Intact
}

// hasEditedSource finds the edit of a source file, which Config.Edited does not cover.
func (w *pastWork) hasEditedSource(pc pastCall) bool {
	return pc.c.runs() && identity.HasSource(pc.c.args) && !w.usesLostOutput(pc.n) && w.compareArguments(pc) == identity.Different
}

// hasEditedSources is hasEditedSource for the calls of a task that need no result.
func (w *pastWork) hasEditedSources(n *node) bool {
	return n.isGeneral() && slices.ContainsFunc(w.hostsOf[n.task.Path], func(host string) bool {
		return w.b.host(host) != nil && slices.ContainsFunc(w.callsOf(n, host, nil), w.hasEditedSource)
	})
}

// addEdits adds the facts that follow from an edit of the runbook.
func (w *pastWork) addEdits(h *resume.History, pc pastCall) {
	n := pc.n
	match := w.compareArguments(pc)
	imperative := n.isImperative(pc.c.args)
	hasRun := pc.t.HasMade(pc.c.item)
	if match == identity.Different && w.usesLostOutput(n) {
		match = identity.Unknown
	}
	if match == identity.Same && imperative && hasRun && w.lacksUnneededOutput(pc) {
		match = identity.Unknown // the tasks that have used the output cannot be compared
	}
	switch {
	case match != identity.Unknown:
		h.Edited = h.Edited || match == identity.Different
	case !imperative || !hasRun:
		h.Edited = true
	case n.isUserTask():
		h.EditUnknown = true
	default:
		h.Edited = w.e.cfg.Edited
	}
	h.CleanedUp = w.mayBeReverted(n, pc.host) && w.isBlockEdited(pc)
	if !w.hasFinishedHost(n, pc.c.host) {
		return
	}
	h.Finished = h.Finished || pc.t.Latest() == 0 // a new task
	h.HostFinished = imperative && !h.FollowsChange && !w.isReopened(n.block, pc.c.host)
	if h.HostFinished && h.CleanedUp { // the question about the edit covers its whole block
		h.CleanedUp = false
		h.Edited = true
	}
}

func (w *pastWork) hasFinishedHost(n *node, host string) bool {
	return n.block != nil && w.e.finishedBefore(w.b, n.block, host)
}

// compareArguments compares a call with the one that the task last had.
func (w *pastWork) compareArguments(pc pastCall) identity.Match {
	c := pc.c
	if pc.host != c.host && w.b.host(pc.host) != nil {
		c = pc.n.evaluate(w.e.scope(w.b, pc.n, w.b.host(pc.host), pc.scope.Item, pc.scope.Results), nil)
	}
	if !c.runs() {
		return identity.Unknown
	}
	match := w.b.identities.Compare(pc.t.Identities[c.item], c.args)
	if match == identity.Same || w.b.identities.Compare(w.Checks[pc.work()].Identity, c.args) == identity.Same {
		return identity.Same
	}
	// older versions of pxrun recorded no identities
	if match == identity.Unknown && !pc.n.isImperative(c.args) && w.storedArgumentsAre(pc, c.item) {
		return identity.Same
	}
	return match
}

func (w *pastWork) storedArgumentsAre(pc pastCall, item string) bool {
	return w.e.loadStored(pc.n, approvedKey{pc.n.task.Path, pc.host, item}).Arguments == valueDigest(pc.c.args)
}

// isBlockEdited reports whether a later task of the same block was edited, and needs what the block has cleaned up.
func (w *pastWork) isBlockEdited(pc pastCall) bool {
	return slices.ContainsFunc(w.blocks[pc.n.place.Outermost()], func(later *node) bool {
		if later.index <= pc.n.index || !later.isGeneral() || later.cleansUpAfter(pc.n) {
			return false
		}
		return slices.ContainsFunc(w.callsOf(later, pc.c.host, w.originalResults()), func(other pastCall) bool {
			matters := other.t.Ending == progress.Failed || (later.causesWork() && !isRead(footprintOf(other.c.args)))
			return matters && w.compareArguments(other) == identity.Different
		})
	})
}

// isInFinishedBlock reports whether a command would run again without an earlier command of its block, although later work
// of that block may have reverted the earlier one. The block's rescue shows that these tasks belong together.
func (w *pastWork) isInFinishedBlock(pc pastCall, fresh *freshChanges) bool {
	n := pc.n
	if n.place.Rescuer() == nil || !w.mayAsk(n) || !pc.isFinishedCommand() || w.mayBeReverted(n, pc.host) {
		return false
	}
	staysFinished := func(earlier *node) bool {
		if earlier.index >= n.index || !earlier.isGeneral() || fresh.has(earlier, pc.host) {
			return false
		}
		return slices.ContainsFunc(w.callsOf(earlier, pc.host, w.originalResults()), func(other pastCall) bool {
			return other.isFinishedCommand() && other.t.LastChange < pc.t.LastChange && !w.isDecidedByGuard(other)
		})
	}
	mayHaveReverted := func(later *node) bool {
		return later.index > n.index && !later.writesFiles() && w.hasChanged(later, pc.host)
	}
	tasks := w.blocks[n.place.Outermost()]
	return !w.startsOver(n, pc.host, pc.t.Latest()) && slices.ContainsFunc(tasks, staysFinished) && slices.ContainsFunc(tasks, mayHaveReverted)
}

// callsOf evaluates all items of a task for a host. A for_each that cannot be evaluated gives one unknown call.
func (w *pastWork) callsOf(n *node, host string, results map[string]TaskResult) (calls []pastCall) {
	items, unknown, problems := w.e.itemsOf(w.b, n, host, results)
	if unknown != nil || problems.HasErrors() {
		return []pastCall{w.pastCallOf(n, &call{host: host, unknown: "for_each is not known"}, Scope{})}
	}
	for _, item := range items {
		scope := w.e.scope(w.b, n, w.b.host(host), item, results)
		calls = append(calls, w.pastCallOf(n, n.evaluate(scope, n.task.When), scope))
	}
	return calls
}

// hasNewList reports whether a task loops over a list from a read that has got a new answer. An index may then mean another item.
func (w *pastWork) hasNewList(pc pastCall) bool {
	if pc.n.task.Items == nil || !pc.c.runs() {
		return false
	}
	withoutAnswers := maps.Clone(pc.scope.Results)
	for _, choice := range w.listChoices() {
		if read := w.b.byPath(choice.Step); read != nil && usesCurrentAnswer(choice) {
			delete(withoutAnswers, read.task.Name)
		}
	}
	if len(withoutAnswers) == len(pc.scope.Results) {
		return false
	}
	if _, unknown, _ := w.e.itemsOf(w.b, pc.n, pc.c.host, withoutAnswers); unknown == nil {
		return false
	}
	items, _, _ := w.e.itemsOf(w.b, pc.n, pc.c.host, pc.scope.Results)
	for i, item := range items {
		if item.Key != strconv.Itoa(i) {
			return false
		}
	}
	return true
}

// mayBeRenamed reports whether a command has run as another task, which no longer has that command. The tasks of a called
// runbook get other names when the call moves within its list.
func (w *pastWork) mayBeRenamed(pc pastCall) bool {
	if !w.edited || !pc.c.runs() || !pc.n.isUserTask() || !isUnguardedCommand(footprintOf(pc.c.args)) {
		return false
	}
	own := w.b.identities.Of(pc.c.args, pc.n.task.Sensitive)
	if pc.t.Identities[pc.c.item] == own {
		return false
	}
	mayHaveCommand := func(other pastCall) bool {
		return !other.c.runs() || w.b.identities.Compare(own, other.c.args) == identity.Same
	}
	for step := range w.hostsOf {
		if step == pc.n.task.Path || len(w.Tasks[progress.Key{Step: step, Host: pc.host}].MadeWith[own]) == 0 {
			continue
		}
		if n := w.b.byPath(step); n == nil || !slices.ContainsFunc(w.callsOf(n, pc.host, nil), mayHaveCommand) {
			return true
		}
	}
	return false
}

// resultOfMovedItem finds the result of a command that has run under another key, before its for_each was edited.
func (w *pastWork) resultOfMovedItem(pc pastCall) (_ HostResult, found bool) {
	if pc.n.task.Items == nil || !pc.c.runs() || !pc.n.isImperative(pc.c.args) {
		return HostResult{}, false
	}
	own := w.b.identities.Of(pc.c.args, pc.n.task.Sensitive)
	oldKeys := slices.Clone(pc.t.MadeWith[own])
	if len(oldKeys) == 0 || !w.isStillValid(pc.n, pc.host, pc.t.LastChange) {
		return HostResult{}, false
	}
	var newKeys []string
	for _, other := range w.callsOf(pc.n, pc.c.host, pc.scope.Results) {
		if !other.c.runs() || w.b.identities.Compare(own, other.c.args) != identity.Same {
			continue
		}
		if i := slices.Index(oldKeys, other.c.item); i >= 0 {
			oldKeys = slices.Delete(oldKeys, i, i+1)
		} else {
			newKeys = append(newKeys, other.c.item)
		}
	}
	count := slices.Index(newKeys, pc.c.item)
	if count < 0 || count >= len(oldKeys) {
		return HostResult{}, false
	}
	result := w.itemResult(pc.n, pc.host, &call{item: oldKeys[count], args: pc.c.args}, pc.t)
	return result, !pc.n.outputsUsed() || (result.Outputs != cty.NilVal && w.storedArgumentsAre(pc, oldKeys[count]))
}

// failedBlockAfter identifies the failure of a later block that has cleaned up and is yet to start over, or returns "".
func (w *pastWork) failedBlockAfter(pc pastCall) string {
	latest := 0
	for key, stop := range w.awaitsRetry {
		if key.Host != pc.host && !pc.n.once() {
			continue
		}
		if later := w.b.byPath(key.Step); later.index > pc.n.index && later.place.Outermost() != pc.n.enclosing.Outermost() {
			latest = max(latest, stop)
		}
	}
	if latest <= w.StopsBefore(pc.t.LastChange) {
		return ""
	}
	return strconv.Itoa(latest)
}

// editedBlockAfter identifies a later finished task that runs again for an edit, although the tasks that clean up after it
// have run. The result is "" if there is none.
func (w *pastWork) editedBlockAfter(pc pastCall) string {
	if !w.edited {
		return ""
	}
	for _, later := range w.b.nodes[pc.n.index+1:] {
		if !later.isGeneral() || w.progressOf(later, pc.host).LastChange < pc.t.LastChange {
			continue
		}
		if !w.mayLackPreparation(later, pc) {
			continue
		}
		for _, other := range w.callsOf(later, pc.host, w.originalResults()) {
			if other.t.IsDone() && w.compareArguments(other) == identity.Different {
				return w.b.identities.Of(other.c.args, later.task.Sensitive)
			}
		}
	}
	return ""
}

// mayLackPreparation reports whether work after a task may have reverted what an earlier call has prepared for that task.
func (w *pastWork) mayLackPreparation(n *node, earlier pastCall) bool {
	host := earlier.host
	if w.mayBeReverted(n, host) || (n.keepsGoing() && w.lastReactionTo(n, host) > 0) {
		return true
	}
	hasRunCommand := func(m *node) bool {
		return m.isGeneral() && m.isUserTask() && !m.writesFiles() && m.causesWork() && w.progressOf(m, host).HasMade("")
	}
	if n.isImperative(nil) && hasRunCommand(n) && slices.ContainsFunc(w.b.nodes[n.index+1:], hasRunCommand) {
		return true
	}
	block := n.place.Outermost()
	return block == earlier.n.place.Outermost() && slices.ContainsFunc(w.blocks[block], func(later *node) bool {
		return later.index > n.index && !later.writesFiles() && w.hasChanged(later, host)
	})
}

// changesAfterFailure identifies a change that has followed a later failure which the resume retries. That change may have
// reverted the call, as the start of a service reverts its stop. The result is "" if there is no such change.
func (w *pastWork) changesAfterFailure(pc pastCall) string {
	if !w.failed[pc.host] {
		return ""
	}
	for _, later := range w.b.nodes[pc.n.index+1:] {
		hasFailed := w.progressOf(later, pc.host).Ending == progress.Failed
		isRetried := (hasFailed && !w.shouldReplayFailure(later, pc.host)) || (!hasFailed && w.failedCheckUses(later, pc.host))
		if !isRetried || !later.isUserTask() {
			continue
		}
		if position := w.lastReactionTo(later, pc.host); position > pc.t.LastChange {
			return strconv.Itoa(w.StopsBefore(position))
		}
	}
	return ""
}

// lastReactionTo is the position of the last change that depended on a task's result, or of the last command that has run
// regardless of that result. It is 0 if there is neither.
func (w *pastWork) lastReactionTo(n *node, host string) (position int) {
	for _, later := range w.b.nodes[n.index+1:] {
		t := w.progressOf(later, host)
		if len(t.Made) == 0 || !later.causesWork() {
			continue
		}
		depends := later.task.Condition != "" && slices.Contains(w.b.usersOf(n), later)
		if depends || (n.keepsGoing() && later.isGeneral() && !later.writesFiles()) {
			position = max(position, t.LastChange)
		}
	}
	return position
}

// originalResults returns the results that the tasks had when the run stopped.
func (w *pastWork) originalResults() map[string]TaskResult {
	w.first.once.Do(func() {
		for _, n := range w.b.nodes {
			if n.task.Unreferenced || !n.isGeneral() {
				continue
			}
			hosts := map[string]HostResult{}
			for _, host := range w.b.hosts {
				if n.includes(host) {
					hosts[host] = w.resultWith(n, host, w.first.results.view(), nil)
				}
			}
			w.first.results.put(n.task, hosts)
		}
	})
	return w.first.results.view()
}

// resultWith is the result of a finished task on a host, with some of its outputs replaced.
func (w *pastWork) resultWith(n *node, host string, results map[string]TaskResult, outputs map[progress.Work]cty.Value) HostResult {
	subject, t := w.taskOn(n, host)
	items, unknown, problems := w.e.itemsOf(w.b, n, host, results)
	if !t.IsDone() || unknown != nil || problems.HasErrors() {
		return n.unknownResult()
	}
	parts := make([]HostResult, len(items))
	for i, item := range items {
		key := cmp.Or(item, &Item{}).Key
		parts[i] = w.itemResult(n, subject, &call{item: key}, t)
		if value, replaced := outputs[progress.Work{Step: n.task.Path, Host: subject, Item: key}]; replaced {
			parts[i] = HostResult{Status: event.OK, Outputs: value}
		}
	}
	return joinResults(items, parts)
}
