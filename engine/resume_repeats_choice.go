package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a run has taken a backup with a command, and has failed later. Before the resume, the user adds a task above that
// command, or renames the command's task. Either edit could take the backup a second time, so the resume asks first.
//
// Both questions go through decideWithChoice. It takes the facts that cause the doubt, and returns the user's choice, or the
// action resume.Ask if there is none yet. It also takes a label: a stored choice is reused only while the label stays the same.
//
// A pastCall is the command for one host and item, together with its entry in the journal.

// askWhetherToRepeat asks about a finished command that may have to follow added or restored work (resume.MayFollow).
func (w *pastWork) askWhetherToRepeat(pc pastCall) resume.Decision {
	doubt := resume.History{Finished: true, MayFollow: true}
	return w.decideWithChoice(pc, doubt, questionLabels{resume.MayFollow: w.labelOfThisResume()})
}

// decideOnRenamedCommand asks about a command that has run under another task name. It uses the question for a command that
// may have been edited (resume.EditUnknown). The choice holds until the command's arguments change. If an earlier task's change
// is a further reason to repeat the command, the choice holds only for this resume.
func (w *pastWork) decideOnRenamedCommand(pc pastCall, facts resume.History) resume.Decision {
	label := w.labelOfThisResume()
	if !facts.FollowsChange {
		label = w.argumentsDigest(pc)
	}
	doubt := resume.History{Finished: true, EditUnknown: true}
	return w.decideWithChoice(pc, doubt, questionLabels{resume.EditUnknown: label})
}

// labelOfThisResume returns a label that changes when the run stops again.
func (w *pastWork) labelOfThisResume() string {
	stopsSoFar := w.StopsBefore(positionOfThisProcess) // That position is after the end of the journal.
	return strconv.Itoa(stopsSoFar)
}

// preventUnwantedRepeat overrides the ordinary rules of a resume for a renamed command, and for one that the user has declined
// to repeat. For any other command, applies is false.
func (w *pastWork) preventUnwantedRepeat(pc pastCall, facts resume.History) (_ resume.Decision, applies bool) {
	if isRepeatedAnyway := facts.CleanedUp || w.callStartsOver(pc); isRepeatedAnyway {
		return resume.Decision{}, false
	}
	if w.mayBeRenamed(pc) {
		return w.decideOnRenamedCommand(pc, facts), true
	}
	hasRunUnedited := !facts.Edited && pc.recorded.HasMade(pc.call.item)
	if hasRunUnedited && w.userDeclinedRepeat(pc.node, pc.host, positionOfThisProcess) {
		return resume.Decision{Action: resume.Skip, Reason: resume.MayFollow}, true
	}
	return resume.Decision{}, false
}

// userDeclinedRepeat reports whether the user has answered askWhetherToRepeat with no for task n. It looks only at one resume:
// the one to which the given position in the journal belongs.
func (w *pastWork) userDeclinedRepeat(n *node, host string, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		isAboutTask := c.Step == n.task.Path && c.Host == host && c.Reason == resume.MayFollow
		inSameResume := w.StopsBefore(c.Position) == w.StopsBefore(position)
		return isAboutTask && c.Action == resume.Skip && inSameResume
	})
}
