package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// When a resume restores a file or an object, or runs a newly added task, finished commands after it may have to run
// again. A service restart must be repeated, for example, but a backup must not. Unless the command uses that task's
// result, pxrun cannot distinguish the two cases, and asks the user.
//
// The planner calls recordCauseOfWork for each call (a task evaluated for one host and item). When it reaches a finished
// command, isRepeatInDoubt looks at the causes that were recorded for the earlier tasks.

// causeOfWork says what the planned change of a task means for the finished commands after it.
type causeOfWork int

const (
	// laterWorkFollows means that later commands run again. The change comes from an edit, a retry, or starting over.
	laterWorkFollows causeOfWork = iota + 1
	// laterWorkInDoubt means that the user is asked. The task is new, or restores a state that was changed after the run
	// stopped.
	laterWorkInDoubt
)

// recordCauseOfWork classifies the planned changes of a call, and stores the result in w.causes.
func (w *pastWork) recordCauseOfWork(n *node, decision resume.Decision, hp *HostPlan) {
	host, t := w.taskOn(n, hp.Host)
	key := progress.Key{Step: n.task.Path, Host: hp.Host}
	hasChanges := len(acts(hp.Changes)) > 0
	isAdded := w.edited && t.Latest() == 0 && decision.Reason != resume.CleanedUp
	wasIntact := w.stateAtStop(n, progress.Work{Step: n.task.Path, Host: host, Item: hp.Item}) == progress.Intact
	isFinished := decision.Reason == "" && t.IsDone()
	isFinishedObject := isFinished && n.isUserTask() && n.footprint(nil).Reads == traits.Objects
	isRestored := isFinishedObject || (wasIntact && decision.Reason == resume.Finished)
	switch {
	case !n.causesWork() || decision.Reason == resume.FollowsChange || decision.Action == resume.Ask: // The call is not a cause itself.
	case isAdded && hp.Deferred != "", (isAdded || isRestored) && hasChanges:
		w.causes.LoadOrStore(key, laterWorkInDoubt)
	case hasChanges:
		w.causes.Store(key, laterWorkFollows)
	}
}

// isRepeatInDoubt reports whether a finished command would run again only because it stands after added or restored work.
func (w *pastWork) isRepeatInDoubt(pc pastCall, fresh *freshChanges) (inDoubt bool) {
	n := pc.node
	if !pc.call.runs() || !isUnguardedCommand(footprintOf(pc.call.args)) || !w.isStillValid(n, pc.host, pc.recorded.MadeAt(pc.call.item)) {
		return false
	}
	if w.failedCheckUses(n, pc.host) { // it is retried in any case
		return false
	}
	for _, earlier := range w.b.nodes[:n.index] {
		cause, _ := w.causes.Load(progress.Key{Step: earlier.task.Path, Host: pc.host})
		usesResult := fresh.has(earlier, "") && slices.Contains(w.b.usersOf(earlier), n)
		if cause == laterWorkFollows || usesResult {
			return false
		}
		inDoubt = inDoubt || cause == laterWorkInDoubt
	}
	return inDoubt
}

// decideOnFollowing applies the user's choice on whether to repeat a finished command, or marks the call as needing
// that choice. Only the planner calls it. The run follows the recorded choice.
func (w *pastWork) decideOnFollowing(pc pastCall) resume.Decision {
	occasion := strconv.Itoa(w.StopsBefore(thisProcess))
	return w.decide(pc, resume.History{Finished: true, MayFollow: true}, occasions{resume.MayFollow: occasion})
}

// staysFinished reports whether the user has chosen not to repeat a command after the change at this journal position.
func (w *pastWork) staysFinished(n *node, host string, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		isAboutTask := c.Step == n.task.Path && c.Host == host && c.Reason == resume.MayFollow
		return isAboutTask && c.Action == resume.Skip && w.StopsBefore(c.Position) == w.StopsBefore(position)
	})
}

// decideOnRepetition decides on a command that has run under another name, or that somebody has chosen not to repeat.
func (w *pastWork) decideOnRepetition(pc pastCall, h resume.History) (_ resume.Decision, applies bool) {
	switch {
	case h.CleanedUp || w.startsOver(pc.node, pc.host, pc.recorded.Latest()):
	case w.mayBeRenamed(pc):
		occasion := strconv.Itoa(w.StopsBefore(thisProcess))
		if !h.FollowsChange { // the choice holds in later resumes
			occasion = w.b.identities.Of(pc.call.args, pc.node.task.Sensitive)
		}
		return w.decide(pc, resume.History{Finished: true, EditUnknown: true}, occasions{resume.EditUnknown: occasion}), true
	case !h.Edited && pc.recorded.HasMade(pc.call.item) && w.staysFinished(pc.node, pc.host, thisProcess):
		return resume.Decision{Action: resume.Skip, Reason: resume.MayFollow}, true
	}
	return resume.Decision{}, false
}
