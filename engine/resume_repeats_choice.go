package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a run has taken a backup with a command, and has failed later. A resume asks the user before it runs that command
// again in two cases:
//
//   - A task before the command was added, or restores something. The reason for this question is resume.MayFollow.
//   - The command's task was renamed, so the command looks new. The reason is resume.EditUnknown, as for a possible edit.
//
// This file raises those questions, and applies the user's choice. A choice is stored with a label that limits how long it
// holds: when the question comes up with another label, the user is asked again.

// askWhetherToRepeat raises the first question for the planner. It returns the user's choice, or else the decision to ask.
func (w *pastWork) askWhetherToRepeat(pc pastCall) resume.Decision {
	return w.decideWithChoice(pc, resume.History{Finished: true, MayFollow: true}, questionLabels{resume.MayFollow: w.labelOfThisResume()})
}

// labelOfThisResume is the label of a choice that holds until the run stops again. It is the number of stops so far.
func (w *pastWork) labelOfThisResume() string {
	return strconv.Itoa(w.StopsBefore(positionOfThisProcess))
}

// preventUnwantedRepeat raises the second question, and skips a command if the user has said no to the first one. h has the
// facts about the command. If applies is false, the ordinary rules of a resume decide.
func (w *pastWork) preventUnwantedRepeat(pc pastCall, h resume.History) (_ resume.Decision, applies bool) {
	if isRepeatedAnyway := h.CleanedUp || w.callStartsOver(pc); isRepeatedAnyway {
		return resume.Decision{}, false
	}
	if w.mayBeRenamed(pc) {
		return w.decideOnRenamedCommand(pc, h), true
	}
	hasRunUnedited := !h.Edited && pc.recorded.HasMade(pc.call.item)
	if hasRunUnedited && w.userDeclinedRepeat(pc.node, pc.host, positionOfThisProcess) {
		return resume.Decision{Action: resume.Skip, Reason: resume.MayFollow}, true
	}
	return resume.Decision{}, false
}

// decideOnRenamedCommand asks about a command that has run under another task name, as it would about a possible edit. The
// choice holds until the arguments change. If the command follows a new change, it holds only for this resume.
func (w *pastWork) decideOnRenamedCommand(pc pastCall, h resume.History) resume.Decision {
	label := w.labelOfThisResume()
	if !h.FollowsChange {
		label = w.argumentsDigest(pc)
	}
	return w.decideWithChoice(pc, resume.History{Finished: true, EditUnknown: true}, questionLabels{resume.EditUnknown: label})
}

// userDeclinedRepeat reports whether the user has said no to the first question for task n, during one particular resume: the
// one that includes the given position in the journal.
func (w *pastWork) userDeclinedRepeat(n *node, host string, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		isAboutTask := c.Step == n.task.Path && c.Host == host && c.Reason == resume.MayFollow
		inSameResume := w.StopsBefore(c.Position) == w.StopsBefore(position)
		return isAboutTask && c.Action == resume.Skip && inSameResume
	})
}
