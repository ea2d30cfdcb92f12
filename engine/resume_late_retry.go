package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A run continues past a task that fails with keep_going. A resume then makes a late retry: it runs that task after the
// tasks that follow it have finished. This file protects the files that those tasks have written. For example:
//
//	A  fails with keep_going
//	B  writes app.conf, and refers to the result of A
//	C  adds a line to app.conf
//
// To run B again would discard the line of C, so B stays finished (keepsFileDespiteRetry). Only if the retry gives B other
// arguments does B run again (lateRetryAltersArguments), and then C does too (writeSameFile).

// belongsToLateRetry reports whether task n is retried late (A), uses a result of a late retry (B), or shares a file with
// one (C). w.inLateRetry caches this by task path, and must be filled in for the tasks before n.
func (w *pastWork) belongsToLateRetry(n *node) bool {
	return w.isRetriedLate(n) || w.usesResultOfLateRetry(n) || w.sharesFileWithLateRetry(n)
}

func (w *pastWork) isRetriedLate(n *node) bool {
	for _, host := range w.recordedHosts[n.task.Path] {
		continuedPastFailure := n.task.OnFailure != Stop && w.progressOf(n, host).Ending == progress.Failed
		if continuedPastFailure && !w.shouldReplayInBlock(n, host) { // A replayed failure is reported again, without a retry.
			return true
		}
	}
	return false
}

func (w *pastWork) usesResultOfLateRetry(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool { return w.inLateRetry[r.Path] })
}

func (w *pastWork) sharesFileWithLateRetry(n *node) bool {
	for _, earlier := range w.book.nodes[:n.index] {
		if !w.inLateRetry[earlier.task.Path] {
			continue
		}
		for _, host := range w.recordedHosts[n.task.Path] {
			if w.writeSameFile(earlier, n, host) {
				return true
			}
		}
	}
	return false
}

// seesOtherHostsOf reports whether task n, on the given host, gets the result that the task source had on other hosts.
func (n *node) seesOtherHostsOf(source *node, host string) bool {
	return n.once() || source.once() || !source.includes(host)
}

// keepsFileDespiteRetry reports whether task n (B) has written a file, and the task earlier (A) is part of a late retry.
// w is nil in a new run.
func (w *pastWork) keepsFileDespiteRetry(earlier, n *node, host string) bool {
	if w == nil || !w.inLateRetry[earlier.task.Path] || !n.writesFiles() {
		return false
	}
	_, t := w.hostAndProgressOf(n, host)
	return t.Ending == progress.Completed
}

// lateRetryAltersArguments reports whether a late retry may give other arguments to a task (B) that has written a file. pc is that
// task on one host, with its recorded progress.
func (w *pastWork) lateRetryAltersArguments(pc pastCall) bool {
	n := pc.node
	if !w.inLateRetry[n.task.Path] || !n.writesFiles() || !pc.recorded.IsDone() || !pc.call.runs() {
		return false
	}
	if match := w.compareArguments(pc); match != identity.Unknown {
		return match == identity.Different
	}
	// The arguments cannot be compared. Assume that they differ if they use the output of a retried task.
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool {
		return w.inLateRetry[r.Path] && w.book.byPath(r.Path).outputsUsed()
	})
}

// writeSameFile reports whether two tasks (B and C) may write the same file of a host.
func (w *pastWork) writeSameFile(earlier, later *node, host string) bool {
	if !earlier.writesFiles() || !later.writesFiles() {
		return false
	}
	allItems := func(string) bool { return true }
	earlierWrites := w.changesOf(earlier, host, allItems)
	for _, write := range w.changesOf(later, host, allItems) {
		// Two writes overlap if the first would affect somebody who reads the paths of the second.
		reader := certainty.Reader{Host: write.Host, Reach: traits.System, Paths: write.Paths}
		if slices.ContainsFunc(earlierWrites, func(c certainty.Change) bool { return c.Affects(reader) }) {
			return true
		}
	}
	return false
}
