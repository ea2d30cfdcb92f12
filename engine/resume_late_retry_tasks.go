package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/progress"
)

// Suppose that a run continues past a failed task:
//
//	A  fails with keep_going
//	B  writes app.conf, and uses the result of A
//	C  adds a line to app.conf
//
// The resume retries A late, that is, after B and C have finished. If B then simply ran again, it would discard the line of C.
// This file finds the tasks (the type node) that are like A, B or C, so that resume_late_retry.go can protect their files.

// belongsToLateRetry reports whether task n is like A, B or C. w.inLateRetry must have the answers for the tasks before n.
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
