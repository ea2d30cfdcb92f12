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
//  1. The user renames the command's task, so that the command looks new.
//  2. The user adds a task above the command, and the command may have to follow that task's change.
//
// A pastCall is the command for one host and item, together with its entry in the journal. decideWithChoice asks a question about
// it, and stores the user's choice under a label. The user is asked again if that label changes.

// preventUnwantedRepeat precedes the ordinary rules of a resume. It asks question 1, and obeys a no to question 2. If applies is
// false, the ordinary rules decide.
func (w *pastWork) preventUnwantedRepeat(pc pastCall, facts resume.History) (_ resume.Decision, applies bool) {
	// A repeat is wanted if a block's cleanup may have reverted the command, or if the user has chosen to start over.
	if facts.CleanedUp || w.callStartsOver(pc) {
		return resume.Decision{}, false
	}
	if w.mayBeRenamed(pc) {
		return w.decideOnRenamedCommand(pc, facts), true
	}
	hasRunUnedited := !facts.Edited && pc.hasMadeChange()
	if hasRunUnedited && w.userDeclinedRepeat(pc.node, pc.host, positionOfThisProcess) {
		return resume.Decision{Action: resume.Skip, Reason: resume.MayFollow}, true
	}
	return resume.Decision{}, false
}

// decideOnRenamedCommand asks question 1, whose code is EditUnknown. The choice holds until the command's arguments change. If
// the command also follows an earlier task's change, the choice holds only for this resume.
func (w *pastWork) decideOnRenamedCommand(pc pastCall, facts resume.History) resume.Decision {
	label := w.labelOfThisResume()
	if !facts.FollowsChange {
		label = w.argumentsDigest(pc)
	}
	doubt := resume.History{Finished: true, EditUnknown: true}
	return w.decideWithChoice(pc, doubt, label)
}

// askWhetherToRepeat asks question 2, whose code is MayFollow. The choice holds only for this resume.
func (w *pastWork) askWhetherToRepeat(pc pastCall) resume.Decision {
	doubt := resume.History{Finished: true, MayFollow: true}
	return w.decideWithChoice(pc, doubt, w.labelOfThisResume())
}

// labelOfThisResume returns the number of this resume. StopsBefore gives that number for any position in the journal, by counting
// how often the run had stopped until then.
func (w *pastWork) labelOfThisResume() string {
	return strconv.Itoa(w.StopsBefore(positionOfThisProcess))
}

// userDeclinedRepeat reports whether the user has said no to question 2 for task n, during the resume that position belongs to.
func (w *pastWork) userDeclinedRepeat(n *node, host string, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		isAboutTask := c.Step == n.task.Path && c.Host == host && c.Reason == resume.MayFollow
		inSameResume := w.StopsBefore(c.Position) == w.StopsBefore(position)
		return isAboutTask && c.Action == resume.Skip && inSameResume
	})
}
