package engine

import (
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// resume.Decide chooses whether a call is skipped, runs again, or needs a question to the user. This file collects its input from
// the journal and the runbook. Take the tasks "write the config, mount a disk, copy to it, unmount". For the mount, each
// fact on the left is true in the situation on the right:
//
//	Finished         it has succeeded
//	FollowsChange    a resume writes the config again
//	Edited           it has other arguments now, from the user or from a new result of another task
//	CleanedUp        the copy has failed, and the always section of the mount's block has unmounted the disk
//	MayHavePrepared  the copy runs again after the unmount, and so may need the mount again
//
// A pastCall (pc) is a call together with its entry in the journal (pc.recorded).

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
func (w *pastWork) collectFacts(pc pastCall, fresh *freshChanges) callFacts {
	facts := callFacts{doubtIDs: map[resume.Reason]string{}}
	itemFinished := pc.node.task.Items != nil && pc.hasMadeChange() // Another item of the task may have failed.
	facts.Finished = pc.recorded.IsDone() || itemFinished
	facts.FollowsChange = w.followsNewChange(pc, fresh)
	facts.FromPlace = w.engine.cfg.Place.From != "" && pc.node.index >= w.place
	facts.Edited = w.newResultAltersArguments(pc)
	if pc.call.runs() && (w.runbookEdited || w.hasEditedSource(pc)) {
		w.addUserEdit(&facts, pc)
	}
	// w.cleanedUp has the tasks whose changes a cleanup has reverted. The resume drops their old records, so Finished must be set
	// here. If such a call does have a record, it has run again after the cleanup, and no longer counts as cleaned up.
	if w.cleanedUp[pc.node.keyOn(pc.host)] && pc.hasNoRecord() {
		facts.Finished = true
		facts.CleanedUp = true
	}
	w.addBoot(&facts, pc)
	w.addPreparation(&facts, pc)
	w.addLateRetryDoubt(&facts, pc, fresh)
	return facts
}

// newResultAltersArguments reports whether the call gets other arguments from a task that runs again.
func (w *pastWork) newResultAltersArguments(pc pastCall) bool {
	if w.lateRetryAltersArguments(pc) { // The call uses the result of a failed keep_going task, which is now retried.
		return true
	}
	// The call's for_each is the output of a read. If [sda, sdb] has become [sdb], item 0 is now another disk.
	return w.loopListMayHaveShifted(pc) && w.compareArguments(pc) != identity.Same
}

// followsNewChange reports whether a task before the call has changed the host since the call ran, or is about to. The
// user's choice to start over counts as such a change.
func (w *pastWork) followsNewChange(pc pastCall, fresh *freshChanges) bool {
	n := pc.node
	// A run_once task is exempt, because it is not about the host that happened to run it.
	changedByEarlierResume := pc.recorded.IsDone() && !n.once() && !w.isStillValid(n, pc.host, pc.recorded.End)
	return changedByEarlierResume || w.callStartsOver(pc) || fresh.requiresRerun(w.book, n, pc.host, pc.scope)
}

// hasFinishedHost reports whether the task is in a rolling block that had finished the host before the resume.
func (w *pastWork) hasFinishedHost(n *node, host string) bool {
	return n.isInRollingBlock() && w.engine.finishedBefore(w.book, n.block, host)
}
