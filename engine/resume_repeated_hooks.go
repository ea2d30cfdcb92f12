package engine

import (
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// Suppose that a before hook silences a host's alerts for an hour, the host's upgrade fails, and the run is resumed on the next
// day. The hook has completed, but must run again. Here, the upgrade is the main work of the rolling block (parts.work).

// repeatsOnResume reports whether a task runs again, even if it has completed, whenever a resume starts its host again.
// All hooks do, since their effect may be gone, except for the after hooks that follow the main work.
func (b *book) repeatsOnResume(n *node) bool {
	if !n.isHookTask() {
		return false
	}
	if !n.isInRollingBlock() {
		return true
	}
	tasks, _ := b.partsOf(n.block)
	followsMainWork := len(tasks.work) > 0 && n.index > tasks.work[0].index
	isAfterHook := n.task.Point != nil && strings.HasPrefix(n.task.Point.Name, string(module.After))
	staysCompleted := isAfterHook && followsMainWork
	return !staysCompleted
}
