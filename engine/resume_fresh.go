package engine

import (
	"maps"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
)

// If a resume changes a host again, finished tasks after that change may have to run again: a corrected config file needs
// the restart that follows it. A change is fresh if this process makes or plans it, rather than an earlier process of the run.
//
// This file collects the fresh changes, and says which finished tasks they make run again.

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
