package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a run has taken a backup with a command, and has failed later. Before the resume, the user edits the runbook. Two
// edits could take the backup a second time, so the resume asks first:
//
//   - The user renames the backup task. pxrun cannot tell that from a new task, so the question's reason is EditUnknown.
//   - The user adds a task before the backup. A new backup may have to follow that task, so the reason is MayFollow.
//
// A pastCall is the command for one host and item, together with its entry in the journal. decideWithChoice asks the question,
// unless the user has already answered one with the same doubt ID. It takes the question in the form of a resume.History in
// which only Finished and the reason are set. The answer "continue" declines the repeat, and is stored as resume.Skip.

// preventUnwantedRepeat precedes the ordinary rules of a resume. It asks about a command that may have been renamed, and skips
// one that the user has declined to repeat after an added task. If applies is false, the ordinary rules decide.
func (w *pastWork) preventUnwantedRepeat(pc pastCall, facts resume.History) (_ resume.Decision, applies bool) {
	// A repeat is wanted if a block's cleanup may have reverted the command, or if the user has chosen to start over.
	if facts.CleanedUp || w.callStartsOver(pc) {
		return resume.Decision{}, false
	}
	if w.mayBeRenamed(pc) {
		return w.decideOnRenamedCommand(pc, facts), true
	}
	hasRun := pc.hasMadeChange() && (!facts.Edited || w.isSucceededCommand(pc))
	if hasRun && w.userDeclinedRepeat(pc.node, pc.host, resume.MayFollow, positionOfThisProcess) {
		return resume.Decision{Action: resume.Skip, Reason: resume.MayFollow}, true
	}
	return resume.Decision{}, false
}

// decideOnRenamedCommand asks whether to run a command that may have run under another name. The choice holds until the
// command's arguments change. If the command also follows an earlier task's change, the choice holds only for this resume.
func (w *pastWork) decideOnRenamedCommand(pc pastCall, facts resume.History) resume.Decision {
	doubtID := w.doubtIDOfThisResume()
	if !facts.FollowsChange {
		doubtID = w.argumentsDigest(pc)
	}
	doubt := resume.History{Finished: true, EditUnknown: true}
	return w.decideWithChoice(pc, doubt, doubtID)
}

// doubtIDOfThisResume returns the doubt ID for a choice that holds only for this resume: how often the run has stopped so far.
func (w *pastWork) doubtIDOfThisResume() string {
	return strconv.Itoa(w.StopsBefore(positionOfThisProcess))
}

// userDeclinedRepeat reports whether the user has chosen to continue when asked about task n for the given reason. It considers
// only one resume, the one to which the given position in the journal belongs.
func (w *pastWork) userDeclinedRepeat(n *node, host string, reason resume.Reason, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		isAboutTask := c.Step == n.task.Path && c.Host == host && c.Reason == reason
		inSameResume := w.StopsBefore(c.Position) == w.StopsBefore(position)
		return isAboutTask && c.Action == resume.Skip && inSameResume
	})
}
