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
	if !n.causesWork() || decision.Reason == resume.FollowsChange || decision.Action == resume.Ask {
		return // The call is not a cause itself.
	}
	_, recorded := w.taskOn(n, hp.Host)
	key := progress.Key{Step: n.task.Path, Host: hp.Host}
	hasChanges := len(acts(hp.Changes)) > 0
	mayChange := hasChanges || hp.Deferred != "" // A deferred call is planned only during the run.
	// A task without a record is new, unless its block has cleaned up and thereby dropped the record.
	isAdded := w.edited && recorded.Latest() == 0 && decision.Reason != resume.CleanedUp
	switch {
	case isAdded && mayChange, hasChanges && w.wasLeftInEffect(n, decision, hp):
		w.causes.LoadOrStore(key, laterWorkInDoubt) // laterWorkFollows from another item takes precedence
	case hasChanges:
		w.causes.Store(key, laterWorkFollows)
	}
}

// wasLeftInEffect reports whether the run has left a call's work in place, so that a planned change restores that work.
func (w *pastWork) wasLeftInEffect(n *node, decision resume.Decision, hp *HostPlan) bool {
	host, recorded := w.taskOn(n, hp.Host)
	switch decision.Reason {
	case resume.Finished:
		return w.stateAtStop(n, progress.Work{Step: n.task.Path, Host: host, Item: hp.Item}) == progress.Intact
	case "": // A task for a Proxmox object is simply planned again, and is not checked when the run stops.
		return recorded.IsDone() && n.isUserTask() && n.footprint(nil).Reads == traits.Objects
	default:
		return false
	}
}

// isRepeatInDoubt reports whether a finished command would run again only because it stands after added or restored work.
func (w *pastWork) isRepeatInDoubt(pc pastCall, fresh *freshChanges) (inDoubt bool) {
	n := pc.node
	if !pc.call.runs() || !isUnguardedCommand(footprintOf(pc.call.args)) { // creates or unless would decide
		return false
	}
	if !w.isStillValid(n, pc.host, pc.recorded.MadeAt(pc.call.item)) { // it has not run, or is already due again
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
	return w.decide(pc, resume.History{Finished: true, MayFollow: true}, occasions{resume.MayFollow: w.occasionOfThisResume()})
}

// occasionOfThisResume labels a choice with the number of stops so far. After another stop, the user is asked again.
func (w *pastWork) occasionOfThisResume() string { return strconv.Itoa(w.StopsBefore(thisProcess)) }

// staysFinished reports whether the user has chosen not to repeat a command after the change at this journal position.
func (w *pastWork) staysFinished(n *node, host string, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		isAboutTask := c.Step == n.task.Path && c.Host == host && c.Reason == resume.MayFollow
		inSameResume := w.StopsBefore(c.Position) == w.StopsBefore(position)
		return isAboutTask && c.Action == resume.Skip && inSameResume
	})
}

// decideOnRepetition decides on a command that has run under another name, or that somebody has chosen not to repeat.
func (w *pastWork) decideOnRepetition(pc pastCall, h resume.History) (_ resume.Decision, applies bool) {
	switch {
	case h.CleanedUp || w.callStartsOver(pc): // The command runs again in any case.
	case w.mayBeRenamed(pc):
		occasion := w.occasionOfThisResume()
		if !h.FollowsChange { // the choice holds in later resumes
			occasion = w.b.identities.Of(pc.call.args, pc.node.task.Sensitive)
		}
		return w.decide(pc, resume.History{Finished: true, EditUnknown: true}, occasions{resume.EditUnknown: occasion}), true
	case !h.Edited && pc.recorded.HasMade(pc.call.item) && w.staysFinished(pc.node, pc.host, thisProcess):
		return resume.Decision{Action: resume.Skip, Reason: resume.MayFollow}, true
	}
	return resume.Decision{}, false
}
