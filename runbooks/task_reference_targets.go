package runbooks

import (
	"strings"

	"github.com/pxrun/pxrun/engine"
)

// An expression such as task.disks.items["a"] names a task block and a key. This file finds the engine tasks that produce that
// item. They depend on what the builder has made of the block, which its taskShape describes:
//
//	one call of a runbook for each item   all tasks of the call for "a"
//	one task that runs all items          the item "a" of that task
//	one task for each item                the task disks[a]
//
// The key anyItemKey stands for all items.

// refs returns the engine tasks that produce the item with a key.
func (s *taskShape) refs(key string) []engine.Ref {
	// If the keys are known only during the run, the tasks are numbered (disks[0], disks[1]), and any of them may get the item.
	if s.loop != nil && s.loop.numbered {
		key = anyItemKey
	}
	if s.usesRunbook && key != anyItemKey {
		if call := s.byItem[key]; call != nil {
			return call.refs(anyItemKey)
		}
		return s.refs(anyItemKey) // no call has that key, so use all calls
	}
	if oneTaskRunsAllItems := s.items; oneTaskRunsAllItems {
		return []engine.Ref{{Path: s.task.Path, Key: key}}
	}
	var refs []engine.Ref
	for _, built := range s.engineTasks() {
		hasForEach := built.items
		forOtherItem := key != anyItemKey && hasForEach && !strings.HasSuffix(built.name, "["+key+"]")
		if !forOtherItem {
			refs = append(refs, engine.Ref{Path: built.task.Path})
		}
	}
	return refs
}
