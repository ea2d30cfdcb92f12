package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// This file selects the results that series_results.go compares. A result is still needed if a change has followed it, and a task
// that uses it has not finished. "Read whether a disk exists, and create it if not" therefore causes no question once the disk
// has been created. The journal alone decides this, so it also works for a run of an older release or of another controller.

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

// candidatesFor returns the path that a task had in the attempt p. A task that p lacks may have been renamed, so each task that
// is no longer present is a candidate.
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
			// The retry would pass the new value on, for example into a file. No entry has this key, so the need never ends.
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

// isStillNeeded reports whether a change has followed the result of source, while some of its users have yet to finish.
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
