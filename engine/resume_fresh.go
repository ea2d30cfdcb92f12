package engine

import (
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// If a resume changes a host again, finished tasks after that change may have to run again: a corrected config file needs
// the restart that follows it. A change is fresh if this process makes or plans it, rather than an earlier process of the run.
//
// This file collects the fresh changes, and says which finished tasks they make run again.
//
// A correction can also return to ("reopen") a host that a rolling block has finished.

// freshChanges is the set of tasks with a fresh change, for each host.
type freshChanges struct {
	mu    sync.Mutex
	tasks map[string]map[*node]bool
}

// add records a fresh change. It ignores tasks that never make others run again, such as checks.
func (f *freshChanges) add(n *node, host string) {
	if !n.affectsLaterTasks() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tasks == nil {
		f.tasks = map[string]map[*node]bool{}
	}
	if f.tasks[host] == nil {
		f.tasks[host] = map[*node]bool{}
	}
	f.tasks[host][n] = true
}

func (f *freshChanges) copyFrom(other *freshChanges) {
	other.mu.Lock()
	defer other.mu.Unlock()
	for host, tasks := range other.tasks {
		for n := range tasks {
			f.add(n, host)
		}
	}
}

const anyHost = ""

// has reports whether task n has a fresh change on host. With anyHost, a change on any host counts.
func (f *freshChanges) has(n *node, host string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, tasks := range f.tasks {
		if tasks[n] && (host == anyHost || host == name) {
			return true
		}
	}
	return false
}

// requiresRerun reports whether the finished task n must run again on a host. The methods that it calls rely on it to lock mu.
func (f *freshChanges) requiresRerun(b *book, n *node, host string, s Scope) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changesHostBefore(b, n, host) || f.renewsOutputFor(b, n, host) || f.triggersFollowUp(b, n, host, s)
}

// changesHostBefore reports whether a task before n has a fresh change on the same host.
func (f *freshChanges) changesHostBefore(b *book, n *node, host string) bool {
	for changed := range f.tasks[host] {
		if n.sharesRollingBlockWith(changed) && n.once() {
			continue // A run_once task must not run again for each host that its rolling block changes.
		}
		if b.makesDueAgain(changed, n, host) { // With few exceptions, this holds for every task before n.
			return true
		}
	}
	return false
}

// renewsOutputFor reports whether n uses the output of a task (source) that has a fresh change on another host.
func (f *freshChanges) renewsOutputFor(b *book, n *node, host string) bool {
	for _, tasks := range f.tasks {
		for source := range tasks {
			// A change in n's own rolling block only means that the block has moved on to its next host. But if the source runs
			// again to replace a lost output, such as a generated password, the finished hosts need the new value too.
			if n.sharesRollingBlockWith(source) && !b.past.regeneratedOutputs.has(source.task.Path) {
				continue
			}
			comesFromOtherHost := source.once() || !source.includes(host) // includes tests the hosts on which a task runs.
			if comesFromOtherHost && b.usesOutputOf(n, source) {
				return true
			}
		}
	}
	return false
}

// triggersFollowUp reports whether a fresh change on any host triggers the follow-up n.
//
// A follow-up has a condition such as `when = task.config.changed`. The changes of earlier
// processes must not trigger it a second time, so it is evaluated on a copy of the results that shows only fresh changes.
func (f *freshChanges) triggersFollowUp(b *book, n *node, host string, s Scope) bool {
	followsFreshChange := false
	s.Results = maps.Clone(s.Results)
	for _, path := range n.task.Follows {
		source := b.byPath(path)
		if source == nil || n.sharesRollingBlockWith(source) {
			continue
		}
		actual := s.Results[source.task.Name].Hosts
		if actual == nil {
			continue
		}
		onlyFresh := map[string]HostResult{}
		for sourceHost := range actual {
			onlyFresh[sourceHost] = HostResult{Status: event.OK}
			// One kind of fresh change does not count. Suppose that source has failed with keep_going, n has then written a
			// file, and later tasks have added to it. If the retry of source triggered n, those additions would be lost.
			if f.tasks[sourceHost][source] && !b.past.keepsFileDespiteRetry(source, n, host) {
				onlyFresh[sourceHost] = HostResult{Status: event.Changed, Changed: true}
				followsFreshChange = true
			}
		}
		s.Results[source.task.Name] = taskResult(onlyFresh)
	}
	condition := b.taskAsDeclared(n).When // the task's `when` as the user has written it
	if !followsFreshChange || condition == nil {
		return followsFreshChange
	}
	holds, _, _ := condition(s)
	return holds
}

func (n *node) sharesRollingBlockWith(other *node) bool {
	return n.block != nil && other.block == n.block
}

// refersToResult reports whether the task user uses the result of the task source.
func (b *book) refersToResult(user, source *node) bool {
	return slices.Contains(b.usersOf(source), user)
}

// makesDueAgain reports whether a new change on the host requires the finished task n (the restart) to run again. The parameter
// changed is the task that makes the change (the config file). A change normally reaches all later tasks, which means that it
// makes them due again. The five numbered kinds of change reach fewer tasks.
func (b *book) makesDueAgain(changed, n *node, host string) bool {
	if changed.index >= n.index || !changed.affectsLaterTasks() || runInParallel(b.rb.Steps, changed.task, n.task) {
		return false
	}
	// 1. The change of a hook reaches only later hooks, which may have to revert it.
	if changed.isHookTask() {
		return n.isHookTask()
	}
	// 2. A run_once follow-up is not about the host that happens to run it. Of the tasks for each host, it reaches only
	// those that use its result.
	isRunOnceFollowUp := changed.once() && changed.hasFollowUpSources()
	if isRunOnceFollowUp && !n.once() {
		return b.refersToResult(n, changed)
	}
	// 3. The later tasks have already run without this change, in one of two ways:
	//   - A task failed with keep_going, and is only retried now. The change is from that task, or from one that builds on it.
	//   - A read now gives another answer, and the user has chosen to continue. The change is from a command that uses the answer.
	// The change reaches only the tasks that write the same file or use its result. In the first case, using the result is not
	// enough if n has already written a file (keepsFileDespiteRetry).
	if b.past.inLateRetry[changed.task.Path] || b.past.choices.actsOnNewAnswer(changed, host) {
		usesIt := b.refersToResult(n, changed) && !b.past.keepsFileDespiteRetry(changed, n, host)
		return usesIt || b.past.writeSameFile(changed, n, host)
	}
	// 4. The user starts over for one item of a loop. That does not reach the other items.
	if b.past.startsOverByItem(changed, n, host) {
		return false
	}
	// 5. A change that expires unless it is renewed, such as a silence of monitoring alerts, may be repeated at any time. It
	// reaches no task.
	return !b.past.Renewed[changed.task.Path]
}

// affectsLaterTasks reports whether the changes of a task can make later tasks due again.
func (n *node) affectsLaterTasks() bool {
	return n.spec.Purpose != module.Check && !n.drainsOrReturnsHost()
}

// isStillValid applies the rule to the changes in the journal. It reports whether the work that task n did at the position
// doneAt still counts: no change has made n due again since, and the user has not chosen to start over.
func (w *pastWork) isStillValid(n *node, host string, doneAt int) bool {
	neverDone := doneAt <= 0
	if neverDone || w.choices.startsOver(n, host, doneAt) {
		return false
	}
	for _, earlier := range w.book.nodes[:n.index] {
		changedAt := w.progressOf(earlier, host).LastChange
		isDue := changedAt > doneAt && w.book.makesDueAgain(earlier, n, host)
		if isDue && !w.userDeclinedRepeat(n, host, resume.MayFollow, changedAt) && !w.userContinuedAfterRetry(earlier, n, host) {
			return false
		}
	}
	return true
}

// reopensHost reports whether the block must return to the host for pc, a task on one host (the restart on pve1). decision
// says whether and why that task would run again. fresh has the tasks that make changes during this resume.
func (w resumeDecider) reopensHost(pc pastCall, decision resume.Decision, fresh *freshChanges) bool {
	n := pc.node
	isUserTaskInBlock := n.isInRollingBlock() && n.isUserTask()
	if decision.Action != resume.StartOver || !isUserTaskInBlock || !n.isImperative(pc.call.args) {
		return false
	}
	switch decision.Reason {
	case resume.OutputLost: // Only the command's output is missing. Its work on the host is done.
		return false
	case resume.FollowsChange: // Not every earlier change is a reason to work on a finished host again.
		userChoseToStartOver := w.choices.callStartsOver(pc)
		return userChoseToStartOver || slices.ContainsFunc(w.book.nodes[:n.index], func(earlier *node) bool {
			return w.isCorrectionFor(pc, earlier, fresh)
		})
	default: // For example, the command itself was edited.
		return true
	}
}

// isCorrectionFor reports whether the task earlier (the write of app.conf) gives the host a state that pc (the restart) has not seen.
func (w resumeDecider) isCorrectionFor(pc pastCall, earlier *node, fresh *freshChanges) bool {
	// A task that runs again only because a cleanup has reverted it, such as a temporary mount, brings nothing new.
	wasReverted := w.Temporary[earlier.task.Path] || w.cleanedUp[earlier.keyOn(pc.host)]
	isInSameBlock := earlier.block == pc.node.block
	configuresHost := earlier.spec.Purpose == module.State // It is not a check, nor a procedure such as an upgrade.
	if wasReverted || isInSameBlock || !configuresHost {
		return false
	}
	if w.runbookEdited && w.book.refersToResult(pc.node, earlier) && fresh.has(earlier, anyHost) {
		return true // The call uses a result that the edit may have changed.
	}
	changesHostNow := fresh.has(earlier, pc.host)
	changedHostSinceCall := w.progressOf(earlier, pc.host).LastChange > pc.recorded.End // Both are positions in the journal.
	repeatsSameCommand := !w.runbookEdited && earlier.hasImperativeModule()
	return (changesHostNow || changedHostSinceCall) && !repeatsSameCommand
}

type blockHost struct {
	block *Rolling
	host  string
}

// isReopened reports whether work starts over on a host that a rolling block has finished.
func (w *pastWork) isReopened(block *Rolling, host string) bool {
	return w != nil && w.reopened.has(blockHost{block, host})
}
