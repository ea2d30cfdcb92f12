package engine

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// A follow-up task (a handler) runs after a change by one of its sources, whose paths are in Task.Follows. When an earlier run
// has left a follow-up pending, the follow-ups that it needs run again too. A follow-up (node) needs another one if:
//
//  1. both belong to one group, such as a block of "stop, convert, start", or
//  2. it uses the other's output, or
//  3. the other is an earlier read after the same change, such as the config test before a restart.
//
// A task's path begins with the runbooks that contain it, as in site/reload/restart. If the task is part of a built-in runbook,
// such as rolling_reboot, Task.Procedure is the path of that runbook. Task.Blocks has the paths of the blocks around the task.

// needsFollowUp reports whether the follow-up n must not run without another.
func (b *book) needsFollowUp(n, other *node) bool {
	if !n.hasFollowUpSources() || !other.hasFollowUpSources() {
		return false
	}
	return n.sharesGroupWith(other) || b.usesOutputOf(n, other) || b.needsEarlierRead(n, other)
}

// sharesGroupWith is rule 1. A group is a block, a rolling block, or a runbook that is called as a follow-up. Within a
// built-in runbook, which runs as a whole anyway, only blocks count.
func (n *node) sharesGroupWith(other *node) bool {
	if n == other || !n.hasFollowUpSources() || !other.hasFollowUpSources() {
		return false
	}
	sameBlock := len(n.task.Blocks) > 0 && slices.Contains(other.task.Blocks, n.task.Blocks[0])
	if sameBuiltIn := n.task.Procedure != "" && n.task.Procedure == other.task.Procedure; sameBuiltIn {
		return sameBlock
	}
	return sameBlock || n.sharesRollingBlockWith(other) || n.sharesFollowUpRunbook(other)
}

// sharesFollowUpRunbook reports whether both tasks are in a runbook that is called as a follow-up. It looks only at the innermost
// runbook with both, such as site/reload for site/reload/test and site/reload/restart. That runbook is a follow-up if both
// tasks have the same source outside it, such as site/config.
func (n *node) sharesFollowUpRunbook(other *node) bool {
	for runbook := path.Dir(n.task.Path); len(runbook) > 1; runbook = path.Dir(runbook) {
		if strings.HasPrefix(other.task.Path, runbook+"/") {
			return slices.ContainsFunc(n.task.Follows, func(source string) bool {
				return !strings.HasPrefix(source, runbook+"/") && slices.Contains(other.task.Follows, source)
			})
		}
	}
	return false
}

// usesOutputOf is rule 2.
func (b *book) usesOutputOf(n, earlier *node) bool {
	return earlier.outputsUsed() && b.refersToResult(n, earlier)
}

// needsEarlierRead is rule 3.
func (b *book) needsEarlierRead(n, other *node) bool {
	if !n.comesAfter(other) {
		return false
	}
	sources := b.followedTasks(n)
	sameChange := slices.ContainsFunc(b.followedTasks(other), func(source string) bool { return slices.Contains(sources, source) })
	if !sameChange || !b.onlyReads(other) {
		return false
	}
	// A read in the middle of another group may be valid only there, for example while a service is stopped.
	for _, later := range b.nodes[other.index:] {
		if other.sharesGroupWith(later) && !b.onlyReads(later) {
			return false
		}
	}
	return true
}

// onlyReads reports whether a follow-up is a check, a read, or a command that never counts as a change.
func (b *book) onlyReads(n *node) bool {
	var args any
	if known := b.followUps.declared[n].KnownArgs; known != nil && n.usesGeneralModule() {
		args = known(Scope{})
	}
	footprint := footprintOf(args)
	return n.spec.Purpose == module.Check || isRead(footprint) || footprint.ChangedWhen.IsFalse()
}

// followedTasks lists the sources of a task, their sources, and so on.
func (b *book) followedTasks(n *node) []string {
	paths := slices.Clone(n.task.Follows)
	for _, earlier := range slices.Backward(b.nodes[:n.index]) {
		if slices.Contains(paths, earlier.task.Path) {
			paths = append(paths, earlier.task.Follows...)
		}
	}
	return paths
}

// withDependents adds the follow-ups that need one of the given tasks, also indirectly.
func (b *book) withDependents(tasks []*node) []*node {
	all := slices.Clone(tasks)
	for i := 0; i < len(all); i++ {
		for _, n := range b.nodes {
			if !slices.Contains(all, n) && b.needsFollowUp(n, all[i]) {
				all = append(all, n)
			}
		}
	}
	return all
}

// isInBuiltInFollowUpOf reports whether the follow-up n is in a built-in runbook, while its source is outside that runbook. The
// whole runbook is then the follow-up, and all its tasks are due until all have succeeded.
func (n *node) isInBuiltInFollowUpOf(source *node) bool {
	return n.task.Procedure != "" && n.task.Procedure != source.task.Procedure
}
