package engine

import (
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// If a resume changes a host again, the completed tasks after that change may have to run again: a corrected config file
// needs the restart that follows it. This file finds those tasks.
//
// A change is fresh if this process makes or plans it, rather than an earlier process of the run. requiresRerun handles
// fresh changes, and isStillValid handles those that an earlier resume has written to the journal (pastWork). Both use the
// rule in makesDueAgain. A node is a task of the runbook.

// freshChanges has the tasks that change something in this process, or in its plan, for each host.
type freshChanges struct {
	mu    sync.Mutex
	tasks map[string]map[*node]bool
}

func (f *freshChanges) add(n *node, host string) {
	if !n.causesWork() {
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

// requiresRerun reports whether a completed task is due again, because an earlier task changes its host in this process, or
// because it follows up such a change on another host.
func (f *freshChanges) requiresRerun(b *book, n *node, host string, s Scope) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for earlier := range f.tasks[host] {
		sameBlock := n.block != nil && earlier.block == n.block
		if onceForBlock := sameBlock && n.once(); !onceForBlock && b.makesDueAgain(earlier, n, host) {
			return true
		}
	}
	return f.renewsOutputFor(b, n, host) || f.triggersFollowUp(b, n, host, s)
}

// triggersFollowUp reports whether n is a follow-up task whose condition holds if only the fresh changes count as
// changes. Call it with mu held.
func (f *freshChanges) triggersFollowUp(b *book, n *node, host string, s Scope) bool {
	followsFresh := false
	// In a copy of the results, mark each followed task as changed only where its change is fresh.
	s.Results = maps.Clone(s.Results)
	for _, path := range n.task.Follows {
		source := b.byPath(path)
		if source == nil || (n.block != nil && source.block == n.block) || s.Results[source.task.Name].Hosts == nil {
			continue
		}
		hosts := map[string]HostResult{}
		for name := range s.Results[source.task.Name].Hosts {
			hosts[name] = HostResult{Status: event.OK}
			if f.tasks[name][source] && !b.past.outlastsRetry(source, n, host) {
				hosts[name] = HostResult{Status: event.Changed, Changed: true}
				followsFresh = true
			}
		}
		s.Results[source.task.Name] = taskResult(hosts)
	}
	if !followsFresh || n.plainWhen == nil { // plainWhen is the task's own condition.
		return followsFresh
	}
	holds, _, _ := n.plainWhen(s)
	return holds
}

// has reports whether a task changes a host in this process. The empty name stands for any host.
func (f *freshChanges) has(n *node, host string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, tasks := range f.tasks {
		if tasks[n] && (host == "" || host == name) {
			return true
		}
	}
	return false
}

// reopensHost reports whether a command runs again on a host that its rolling block has already finished. A corrected
// or restored file before the block causes that. Merely repeating a preparation, such as a temporary change, does not.
func (w *pastWork) reopensHost(pc pastCall, decision resume.Decision, fresh *freshChanges) bool {
	n := pc.node
	isUserTaskInBlock := n.block != nil && n.isUserTask()
	if decision.Action != resume.StartOver || !isUserTaskInBlock || !n.isImperative(pc.call.args) {
		return false
	}
	if decision.Reason == resume.OutputLost {
		return false
	}
	if decision.Reason != resume.FollowsChange || w.callStartsOver(pc) {
		return true
	}
	return slices.ContainsFunc(w.b.nodes[:n.index], func(earlier *node) bool { return w.isCorrectionFor(pc, earlier, fresh) })
}

// isCorrectionFor reports whether a task before a call's rolling block corrects or restores something since the call ran.
func (w *pastWork) isCorrectionFor(pc pastCall, earlier *node, fresh *freshChanges) bool {
	isPreparation := w.Temporary[earlier.task.Path] || w.cleanedUp[progress.Key{Step: earlier.task.Path, Host: pc.host}]
	if isPreparation || earlier.block == pc.node.block || earlier.spec.Purpose != module.State {
		return false
	}
	if w.edited && slices.Contains(w.b.usersOf(earlier), pc.node) && fresh.has(earlier, "") {
		return true // The call uses a result that the edit may have changed, on any host.
	}
	changesHost := fresh.has(earlier, pc.host) || w.progressOf(earlier, pc.host).LastChange > pc.recorded.End
	return changesHost && (w.edited || !earlier.isImperative(nil)) // An unedited command only repeats its work.
}

// renewsOutputFor reports whether a task uses the output of a task that runs again on another host. Call it with mu held.
func (f *freshChanges) renewsOutputFor(b *book, n *node, host string) bool {
	for _, tasks := range f.tasks {
		for source := range tasks {
			_, lost := b.past.lost.Load(source.task.Path)
			runsAgain := lost || source.block == nil || source.block != n.block
			fromElsewhere := source.once() || !source.includes(host)
			if runsAgain && fromElsewhere && source.outputsUsed() && slices.Contains(b.usersOf(source), n) {
				return true
			}
		}
	}
	return false
}

// isStillValid reports whether the work that a task did at a journal position is still valid: since then, no preceding
// task has changed the host, and the user has not chosen to start over.
func (w *pastWork) isStillValid(n *node, host string, position int) bool {
	if position <= 0 || w.startsOver(n, host, position) {
		return false
	}
	return !slices.ContainsFunc(w.b.nodes[:n.index], func(earlier *node) bool {
		changedAt := w.progressOf(earlier, host).LastChange
		return changedAt > position && w.b.makesDueAgain(earlier, n, host) && !w.staysFinished(n, host, changedAt)
	})
}

// makesDueAgain reports whether the completed task n must run again when an earlier task changes the host again. The
// run had continued without a failed keep_going task, so its retry affects only the tasks that use its result or write
// the same file.
func (b *book) makesDueAgain(earlier, n *node, host string) bool {
	switch {
	case earlier.index >= n.index || !earlier.causesWork() || runInParallel(b.rb.Steps, earlier.task, n.task):
		return false
	case earlier.task.Aside: // a later hook may have to revert this hook's change
		return n.task.Aside
	case earlier.once() && len(earlier.task.Follows) > 0 && !n.once(): // the change is not specific to the host that runs the task
		return slices.Contains(b.usersOf(earlier), n)
	case b.past.retried[earlier.task.Path], b.past.actsOnNewAnswer(earlier, host):
		usesIt := slices.Contains(b.usersOf(earlier), n) && !b.past.outlastsRetry(earlier, n, host)
		return usesIt || b.past.writeSameFile(earlier, n, host)
	}
	return true
}

// outlastsRetry reports whether a task has written a file that stays when an earlier task is retried. To write it again
// would discard the work of later tasks on that file. See hasNewArguments for the exception.
func (w *pastWork) outlastsRetry(earlier, n *node, host string) bool {
	if w == nil || !w.retried[earlier.task.Path] || !n.writesFiles() {
		return false
	}
	_, t := w.taskOn(n, host)
	return t.Ending == progress.Completed
}

// hasNewArguments reports whether a retry gives a task that has written a file other arguments than it had, or may have.
func (w *pastWork) hasNewArguments(pc pastCall) bool {
	n := pc.node
	if !w.retried[n.task.Path] || !n.writesFiles() || !pc.recorded.IsDone() || !pc.call.runs() {
		return false
	}
	if match := w.compareArguments(pc); match != identity.Unknown {
		return match == identity.Different
	}
	// The arguments cannot be compared. Assume that they differ if they use the output of a retried task.
	return slices.ContainsFunc(n.task.refers(nil), func(r Ref) bool { return w.retried[r.Path] && w.b.byPath(r.Path).outputsUsed() })
}

// writeSameFile reports whether two tasks for files may concern the same file of a host.
func (w *pastWork) writeSameFile(earlier, n *node, host string) bool {
	if !earlier.writesFiles() || !n.writesFiles() {
		return false
	}
	all := func(string) bool { return true }
	first := w.changesOf(earlier, host, all)
	return slices.ContainsFunc(w.changesOf(n, host, all), func(later certainty.Change) bool {
		reader := certainty.Reader{Host: later.Host, Reach: traits.System, Paths: later.Paths}
		return slices.ContainsFunc(first, func(c certainty.Change) bool { return c.Affects(reader) })
	})
}

// writesFiles reports whether a task declares the state of the paths that it names.
func (n *node) writesFiles() bool {
	return !n.performsAction() && n.footprint(nil).Writes == traits.Listed
}

// causesWork reports whether the changes of a task can make later tasks due again.
func (n *node) causesWork() bool { return n.spec.Purpose != module.Check && !n.spec.Serves }
