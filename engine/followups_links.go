package engine

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// This file finds the dependencies between follow-up tasks (handlers). When an earlier run has left a follow-up
// pending, the follow-ups that it depends on run again too. The dependencies follow from the runbook alone.
//
// needsFollowUp is the main rule. For example, a pending restart needs the read-only config test that precedes it. A node is
// a task, and Task.Follows lists the paths of the tasks whose changes trigger it.

// needsFollowUp reports whether the follow-up n must not run without another: a task of its block, a task whose output it
// uses, or an earlier read after the same change.
func (b *book) needsFollowUp(n, other *node) bool {
	switch {
	case len(n.task.Follows) == 0 || len(other.task.Follows) == 0:
		return false
	case n.runsTogetherWith(other) || b.usesOutputOf(n, other):
		return true
	case !n.comesAfter(other):
		return false
	}
	sources := b.followedTasks(n)
	sameChange := slices.ContainsFunc(b.followedTasks(other), func(source string) bool { return slices.Contains(sources, source) })
	// A read in the middle of another block may be valid only there, for example while a service is stopped.
	endsItsState := func(later *node) bool { return other.runsTogetherWith(later) && !b.onlyReads(later) }
	return sameChange && b.onlyReads(other) && !slices.ContainsFunc(b.nodes[other.index:], endsItsState)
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

// followUpHost is the host for which a follow-up is due: "" if the task runs once for all hosts.
func (n *node) followUpHost(host string) string {
	if n.runsForAllHosts() {
		return ""
	}
	return host
}

// runsForAllHosts is false in a rolling block, where a run_once task is part of the work on one host.
func (n *node) runsForAllHosts() bool { return n.block == nil && (n.whole() || n.once()) }

// hostsOverlap compares two hosts, of which "" means all.
func hostsOverlap(a, b string) bool { return a == "" || b == "" || a == b }

// seesChange reports whether a change of the task source triggers follow-up n on a host. If both tasks are in the same
// rolling block, only a change on that host counts.
func (n *node) seesChange(source *node, change followup.Note, host string) bool {
	return n.block == nil || source.block != n.block || hostsOverlap(change.Host, host)
}

// isBuiltInAfter reports whether a task is in a built-in runbook that follows source. All of its tasks are due until all have succeeded.
func (n *node) isBuiltInAfter(source *node) bool {
	return n.task.Procedure != "" && n.task.Procedure != source.task.Procedure
}

// runsTogetherWith reports whether two follow-ups share a block, a rolling block of the site, or a runbook that is called as a follow-up.
func (n *node) runsTogetherWith(other *node) bool {
	switch {
	case n == other || len(n.task.Follows) == 0 || len(other.task.Follows) == 0:
		return false
	case len(n.task.Blocks) > 0 && slices.Contains(other.task.Blocks, n.task.Blocks[0]):
		return true
	case n.task.Procedure != "" && n.task.Procedure == other.task.Procedure:
		return false
	case n.block != nil && n.block == other.block:
		return true
	}
	// Find the innermost runbook that has both tasks. It is called as a follow-up if both follow the same task outside it.
	for runbook := path.Dir(n.task.Path); len(runbook) > 1; runbook = path.Dir(runbook) {
		if strings.HasPrefix(other.task.Path, runbook+"/") {
			return slices.ContainsFunc(n.task.Follows, func(source string) bool {
				return !strings.HasPrefix(source, runbook+"/") && slices.Contains(other.task.Follows, source)
			})
		}
	}
	return false
}

// onlyReads reports whether a follow-up is a check, a read, or a command that never counts as a change.
func (b *book) onlyReads(n *node) bool {
	var args any
	if known := b.followUps.declared[n].KnownArgs; known != nil && n.isGeneral() {
		args = known(Scope{})
	}
	footprint := footprintOf(args)
	return n.spec.Purpose == module.Check || isRead(footprint) || footprint.ChangedWhen.IsFalse()
}

// followedTasks lists the tasks that a task follows up, also indirectly.
func (b *book) followedTasks(n *node) []string {
	paths := slices.Clone(n.task.Follows)
	for _, earlier := range slices.Backward(b.nodes[:n.index]) {
		if slices.Contains(paths, earlier.task.Path) {
			paths = append(paths, earlier.task.Follows...)
		}
	}
	return paths
}

func (b *book) usesOutputOf(n, earlier *node) bool {
	return earlier.outputsUsed() && slices.Contains(b.usersOf(earlier), n)
}
