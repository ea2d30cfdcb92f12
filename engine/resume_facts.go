package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
)

// This file collects the facts about one call, such as "finished" or "edited", from which resume.Decide derives an action. It
// uses only the journal and the runbook. Three kinds of facts have files of their own, resume_facts_*.go.

// factFinder collects the input of resume.Decide.
type factFinder struct{ *pastWork }

// callFacts is the input of resume.Decide for one call.
type callFacts struct {
	resume.History
	// doubtIDs has an ID for each question that the facts may raise, such as the digest of edited arguments. The user's
	// choice is stored with the ID, and the question is not asked again while the ID stays the same.
	doubtIDs map[resume.Reason]string
	// retriedTask names the failed task behind RetryMayRevert.
	retriedTask string
}

// collectFacts collects the facts about a call. fresh has the tasks that make changes in this process.
func (w factFinder) collectFacts(pc pastCall, fresh *freshChanges) callFacts {
	facts := callFacts{doubtIDs: map[resume.Reason]string{}}
	itemFinished := pc.node.task.Items != nil && pc.hasMadeChange() // Another item of the task may have failed.
	facts.Finished = pc.recorded.IsDone() || itemFinished
	facts.FollowsChange = w.followsNewChange(pc, fresh)
	facts.FromPlace = w.engine.cfg.Place.From != "" && pc.node.index >= w.place
	facts.Edited = w.newResultAltersArguments(pc)
	if pc.call.runs() && (w.runbookEdited || w.hasEditedSource(pc)) {
		editFinder{w.pastWork}.addUserEdit(&facts, pc)
	}
	// w.cleanedUp has the tasks whose changes a cleanup has reverted. The resume drops their old records, so Finished must be set
	// here. If such a call does have a record, it has run again after the cleanup, and no longer counts as cleaned up.
	if w.cleanedUp[pc.node.keyOn(pc.host)] && pc.hasNoRecord() {
		facts.Finished = true
		facts.CleanedUp = true
	}
	w.addBoot(&facts, pc)
	preparationFinder{w.pastWork}.addPreparation(&facts, pc)
	lateRetryFinder{w.pastWork}.addLateRetryDoubt(&facts, pc, fresh)
	return facts
}

// newResultAltersArguments reports whether the call gets other arguments from a task that runs again.
func (w factFinder) newResultAltersArguments(pc pastCall) bool {
	if w.lateRetryAltersArguments(pc) { // The call uses the result of a failed keep_going task, which is now retried.
		return true
	}
	// The call's for_each is the output of a read. If [sda, sdb] has become [sdb], item 0 is now another disk.
	return w.loopListMayHaveShifted(pc) && w.compareArguments(pc) != identity.Same
}

// addBoot raises a doubt about a finished command if its machine has booted, and work remains for its host.
func (w factFinder) addBoot(facts *callFacts, pc pastCall) {
	boot := w.engine.cfg.Booted[pc.node.machineOf(pc.host)]
	if boot == "" || !pc.node.isUserTask() || !pc.isFinishedCommand() || pc.footprint().HasGuard() {
		return
	}
	facts.doubtIDs[resume.HostBooted] = boot
	facts.Booted = slices.ContainsFunc(w.book.nodes, func(n *node) bool {
		_, recorded := w.hostAndProgressOf(n, pc.host)
		return n.left == "" && !recorded.IsDone() && !recorded.Handled && n.includes(pc.host)
	})
}

// followsNewChange reports whether a task before the call has changed the host since the call ran, or is about to. The
// user's choice to start over counts as such a change.
func (w *pastWork) followsNewChange(pc pastCall, fresh *freshChanges) bool {
	n := pc.node
	// A run_once task is exempt, because it is not about the host that happened to run it.
	changedByEarlierResume := pc.recorded.IsDone() && !n.once() && !w.isStillValid(n, pc.host, pc.recorded.End)
	return changedByEarlierResume || w.choices.callStartsOver(pc) || fresh.requiresRerun(w.book, n, pc.host, pc.scope)
}

// hasFinishedHost reports whether the task is in a rolling block that had finished the host before the resume.
func (w *pastWork) hasFinishedHost(n *node, host string) bool {
	return n.isInRollingBlock() && w.engine.finishedBefore(w.book, n.block, host)
}

// lateRetryAltersArguments reports whether a late retry may give other arguments to a task (B) that has written a file. pc is that
// task on one host, with its recorded progress.
func (w factFinder) lateRetryAltersArguments(pc pastCall) bool {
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
