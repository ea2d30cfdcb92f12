package runbooks

import "slices"

// An expression may read task.NAME only if that task has ended: it must come earlier, and not be in another branch of
// the same parallel block. The builder tracks both sets of tasks for each step, to check references.

// visibleTasks is an immutable set of the tasks that have ended before a step. Consecutive steps share one log and differ only in how
// much of it they see, so a runbook of n tasks costs n entries, not n sets.
type visibleTasks struct {
	log   *taskLog
	count int // the set contains the first count entries of the log
	// outer is the set from which a branch began; nil outside of branches.
	outer *visibleTasks
}

type taskLog struct {
	names    []string
	infos    []taskInfo
	position map[string]int
}

func (l *taskLog) add(name string, info taskInfo) {
	if _, twice := l.position[name]; !twice {
		l.position[name] = len(l.names)
		l.names, l.infos = append(l.names, name), append(l.infos, info)
	}
}

func (v visibleTasks) get(name string) (taskInfo, bool) {
	if v.log != nil {
		if i, ok := v.log.position[name]; ok && i < v.count {
			return v.log.infos[i], true
		}
	}
	if v.outer != nil {
		return v.outer.get(name)
	}
	return taskInfo{}, false
}

func (v visibleTasks) names() (all []string) {
	if v.outer != nil {
		all = v.outer.names()
	}
	if v.log != nil {
		all = append(all, v.log.names[:v.count]...)
	}
	return all
}

// branch returns the same set, but tasks that are added to it go to a new log. That spares the other branches the copy that
// `with` makes of a log with foreign entries.
func (v visibleTasks) branch() visibleTasks { return visibleTasks{outer: &v} }

// with returns the set that also holds some more tasks.
// Appending to the shared log changes no other set, since each sees only its first count entries. Entries beyond v.count
// become visible too, so the log is reused only if all of them are in done.
func (v visibleTasks) with(done map[string]taskInfo) visibleTasks {
	log := v.log
	foreign := func(name string) bool { _, ours := done[name]; return !ours }
	if log == nil || slices.ContainsFunc(log.names[v.count:], foreign) { // another branch has continued the log
		log = &taskLog{position: map[string]int{}}
		for i := range v.count {
			log.add(v.log.names[i], v.log.infos[i])
		}
	}
	for name, info := range done {
		log.add(name, info)
	}
	return visibleTasks{log, len(log.names), v.outer}
}

// otherBranches are the tasks that run at the same time as one branch of a parallel block. It is nil outside of such blocks.
type otherBranches struct {
	branchOf map[string]int // the branch of each task in the block
	own      int            // the branch that is being built
	outer    *otherBranches // of the enclosing parallel block
}

func (o *otherBranches) has(name string) bool {
	if o == nil {
		return false
	}
	branch, inside := o.branchOf[name]
	return (inside && branch != o.own) || o.outer.has(name)
}
