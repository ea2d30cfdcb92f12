package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/zclconf/go-cty/cty"
)

// The body, rescue and always sections of a block work like try, catch and finally. A host that was interrupted in the rescue
// section must continue there. A resume therefore replays the failure that led there: the task (node) fails again with its
// recorded error, without being executed. The same goes for a task whose failure was ignored.
//
// In a progress.Task, End and LastChange are positions in the journal (0 is never), and Handled means ignored or rescued.

// resumeInBlock decides on a call if its task is in a block or its failure is ignored. If
// decided is false, the caller treats it like any other task. fresh has the changes that the resume itself makes.
func (w *pastWork) resumeInBlock(pc pastCall, fresh *freshChanges) (_ resumption, decided bool) {
	n, host, recorded := pc.node, pc.host, pc.recorded
	if !n.isInBlockOrIgnored() {
		return resumption{}, false
	}
	failedOn, hasFailed := lists.Find(w.recordedHosts[n.task.Path], func(other string) bool {
		return (other == host || n.isClusterWide()) && w.shouldReplayInBlock(n, other)
	})
	// An earlier task changes the host in this resume, or has done so since n ended.
	followsNewChange := fresh.requiresRerun(w.book, n, host, pc.scope) || !w.isStillValid(n, host, recorded.End)

	// The new change may have removed the cause of an ignored failure.
	retriesIgnoredFailure := n.task.OnFailure == Ignore && followsNewChange
	switch {
	case hasFailed && !retriesIgnoredFailure:
		return w.replayFailure(n, pc.call, failedOn)
	case recorded.Ending == progress.Skipped && recorded.LastChange == 0:
		planAsInNewRun := resumption{}
		return planAsInNewRun, n.mustReconsiderSkip()
	case recorded.IsDone() && !followsNewChange && w.cleanupRanAfter(n, host):
		return n.keepResultAfterCleanup(w.recordedResult(pc))
	}
	return resumption{}, false
}

// mustReconsiderSkip reports whether a skipped task is planned again, so that its block decides anew whether it runs. For
// example, a rescue task was skipped because nothing had failed, and is needed if the body fails in the resume.
func (n *node) mustReconsiderSkip() bool {
	// A task can also be skipped by a condition on host facts, or because run_once has chosen another host.
	mayHaveOtherCause := n.task.NeedsFacts || n.once()
	return n.isInBlock() && !mayHaveOtherCause
}

// keepResultAfterCleanup skips a completed task, such as "create a temporary file" after the always section has deleted that
// file. Planning the task again would create the file again.
func (n *node) keepResultAfterCleanup(result HostResult) (_ resumption, decided bool) {
	if outputsLost := n.outputsUsed() && result.Outputs == cty.NilVal; outputsLost {
		// Other tasks need the lost outputs, so the caller must decide whether the task runs again. The recorded result is still
		// returned, so that later tasks can see that this task has made a change before the resume.
		return resumption{result: result}, false
	}
	return resumption{skipped: true, result: result}, true
}

// shouldReplayInBlock reports whether a task has a failure that the resume replays, instead of retrying the task.
func (w *pastWork) shouldReplayInBlock(n *node, host string) bool {
	recorded := w.progressOf(n, host)
	if recorded.Failure == "" {
		return false
	}
	if n.task.OnFailure == Ignore && w.checkOfResultEndedRun(n, host) { // A replay would only fail that check again.
		return false
	}
	return recorded.Handled || n.isInBlock()
}

// checkOfResultEndedRun looks for a later check that uses n's result, such as an assertion on a command's exit code. It reports
// whether the failure of such a check has ended the run.
func (w *pastWork) checkOfResultEndedRun(n *node, host string) bool {
	for _, user := range w.book.usersOf(n) {
		key := user.keyOn(host)
		hasFailed := w.Tasks[key].Ending == progress.Failed && !w.Tasks[key].Handled
		// FailedBeforeKill means that pxrun was killed after the check had failed. Then the kill has ended the run, not the
		// check.
		if user.spec.Purpose == module.Check && hasFailed && !w.FailedBeforeKill(key) {
			return true
		}
	}
	return false
}

// cleanupRanAfter reports whether a rescue or always section has begun to change a host after a task.
func (w *pastWork) cleanupRanAfter(n *node, host string) bool {
	return slices.ContainsFunc(w.tasksOfBlock[n.handlingBlocks.Outermost()], func(m *node) bool {
		return m.cleansUpAfter(n) && w.progressOf(m, host).LastChange > w.progressOf(n, host).LastChange
	})
}

// hasBlockChangedHost reports whether a task of n's block has changed the host before the resume. w is nil if the run is not resumed.
func (w *pastWork) hasBlockChangedHost(n *node, host string) bool {
	return w != nil && slices.ContainsFunc(w.tasksOfBlock[n.handlingBlocks.Outermost()], func(m *node) bool { return w.hasChanged(m, host) })
}

// handledFailure is the error with which a task was ignored or rescued before the resume, or "".
func (w *pastWork) handledFailure(n *node, host string) string {
	if w == nil || n.handledStatus() == "" || !w.progressOf(n, host).Handled {
		return ""
	}
	return w.progressOf(n, host).Failure
}
