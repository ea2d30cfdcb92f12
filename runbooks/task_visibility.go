package runbooks

// An expression may read task.NAME only if that task has ended: it must come earlier, and not be in another branch of
// the same parallel block. To check this, the builder gives each step the two sets that this file defines.

// visibleTasks is the immutable set of the tasks that have ended before a step.
//
// A copy for each step would take quadratic space, so the sets are prefixes of one shared list. In a runbook with the
// tasks a, b and c, the list is [a b c]. The set of b has count 1, and that of c has count 2.
type visibleTasks struct {
	list  *sharedTaskList // may be nil if count is 0
	count int
	// outer is set in a branch, which has a list of its own. It holds the tasks that ended before the branch began.
	outer *visibleTasks
}

// sharedTaskList only grows, so its prefixes never change.
type sharedTaskList struct {
	names   []string
	infos   []taskInfo // one for each name
	indexOf map[string]int
}

func (l *sharedTaskList) addIfNew(name string, info taskInfo) {
	if _, listed := l.indexOf[name]; !listed {
		l.indexOf[name] = len(l.names)
		l.names = append(l.names, name)
		l.infos = append(l.infos, info)
	}
}

func (v visibleTasks) get(name string) (taskInfo, bool) {
	if v.list != nil {
		if i, ok := v.list.indexOf[name]; ok && i < v.count {
			return v.list.infos[i], true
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
	if v.list != nil {
		all = append(all, v.list.names[:v.count]...)
	}
	return all
}

// branch returns the set for the first step of a branch. Tasks that are added to it do not go into v's list.
func (v visibleTasks) branch() visibleTasks { return visibleTasks{outer: &v} }

// with returns the union of v and done.
func (v visibleTasks) with(done map[string]taskInfo) visibleTasks {
	list := v.list
	if list == nil || !v.canShareList(done) {
		list = v.copyPrefix()
	}
	for name, info := range done {
		list.addIfNew(name, info)
	}
	return visibleTasks{list: list, count: len(list.names), outer: v.outer}
}

// canShareList reports whether all tasks that were appended after v's prefix are in done, so that the union may see the
// whole list. For example, the steps of a block append their tasks, and the finished block then adds the same tasks to v.
func (v visibleTasks) canShareList(done map[string]taskInfo) bool {
	for _, name := range v.list.names[v.count:] {
		if _, isDone := done[name]; !isDone {
			return false
		}
	}
	return true
}

func (v visibleTasks) copyPrefix() *sharedTaskList {
	list := &sharedTaskList{indexOf: map[string]int{}}
	for i := range v.count {
		list.addIfNew(v.list.names[i], v.list.infos[i])
	}
	return list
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
