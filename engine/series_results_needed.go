package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// A resume retries a script's failed call of an HCL runbook from its first task, and asks the user if a task's result is now
// different (series_results.go). This file uses the journal to limit that to results that are still needed: a change has followed
// the result, and a task that uses it has not finished. "The disk is missing" is not needed once the disk has been created.

// resultSource names a task by its path, and a host by its node.hostKey.
type resultSource struct{ path, host string }

func (e *Engine) neededResults(b *book) (needed []resultSource) {
	for _, n := range lists.Filter(b.nodes, b.suppliesResult) {
		for _, paths := range e.loadTaskPaths(b) {
			for _, source := range workOf(e.cfg.Past.Progress, paths.candidatesFor(n.task.Declared, b.taskPaths())) {
				host := source.Host
				if n.includes(host) && isStillNeeded(e.cfg.Past.Progress, source, b.workUsing(n, host, paths)) {
					needed = lists.AppendNew(needed, resultSource{n.task.Path, n.hostKey(host)})
				}
			}
		}
	}
	return needed
}

// candidatesFor returns the journal paths that a task may have had. p maps declared names to paths for an earlier attempt of the
// call, and present for this attempt. A task that p lacks may have been renamed, so each task that only p has is a candidate.
func (p taskPaths) candidatesFor(declared string, present taskPaths) (steps []string) {
	if step, found := p[declared]; found {
		return []string{step}
	}
	for old, step := range p {
		if present[old] == "" {
			steps = append(steps, step)
		}
	}
	return steps
}

// workOf lists the journal's keys for the given steps, sorted by host.
func workOf(entries []progress.Entry, steps []string) (work []progress.Key) {
	for _, entry := range entries {
		if slices.Contains(steps, entry.Step) {
			work = lists.AppendNew(work, progress.Key{Step: entry.Step, Host: entry.Host})
		}
	}
	slices.SortStableFunc(work, func(a, b progress.Key) int { return cmp.Compare(a.Host, b.Host) })
	return work
}

// workUsing lists the work that must finish before the result of task n on a host is no longer needed.
func (b *book) workUsing(n *node, host string, paths taskPaths) (work []progress.Key) {
	for _, user := range b.usersOf(n) {
		step := paths[user.task.Declared]
		switch {
		case user.isAssertion() && !b.suppliesResult(user): // An assertion is meant to check the present state.
		case b.suppliesResult(user) || b.argumentsUseResults(user):
			// The retry would pass the new value on, for example into a file. The empty key never finishes, so the result stays needed.
			return []progress.Key{{}}
		case user.includes(host) && !n.hasOneResultForAllHosts():
			work = append(work, progress.Key{Step: step, Host: host})
		default:
			for _, other := range lists.Filter(b.hosts, user.includes) {
				work = append(work, progress.Key{Step: step, Host: other})
			}
		}
	}
	return work
}

// isStillNeeded reports whether a change has followed the result of source, and a task that uses it (one of users) is unfinished.
func isStillNeeded(entries []progress.Entry, source progress.Key, users []progress.Key) bool {
	var unfinished []progress.Key
	needed := false
	for _, entry := range entries {
		key := progress.Key{Step: entry.Step, Host: entry.Host}
		isChange := entry.Kind == progress.Began || entry.Kind == progress.Made
		hasResult := entry.Kind == progress.Completed || entry.Kind == progress.Made || entry.Handled
		if key == source && hasResult {
			unfinished = slices.Clone(users)
		} else if entry.Kind == progress.Completed {
			unfinished = slices.DeleteFunc(unfinished, func(user progress.Key) bool { return user == key })
		}
		needed = (needed || isChange) && len(unfinished) > 0
	}
	return needed
}
