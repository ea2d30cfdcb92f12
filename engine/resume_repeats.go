package engine

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that a resume restores a config file, or runs a newly added task. A finished command after it must run again if it
// restarts the service, and must not if it takes a backup. Unless the command uses that task's result, pxrun cannot
// distinguish the two cases, and asks the user. The question has the reason resume.MayFollow, and takes three steps:
//
//  1. For each call that it plans, the planner notes why the call makes changes (recordCauseOfWork).
//  2. At a finished command, it looks at the causes before it (isRepeatInDoubt), and asks (askWhetherToRepeat).
//  3. The run and later resumes follow the recorded choice (preventUnwantedRepeat, userDeclinedRepeat).
//
// A command whose task was renamed looks new, and could also run twice by mistake. Step 3 asks about it too.
//
// Each choice is stored with a label, and the question is not asked again while its label stays the same.
// A node is a task, and a call is a task evaluated for one host and item.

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
	if !n.affectsLaterTasks() || decision.Reason == resume.FollowsChange || decision.Action == resume.Ask {
		return // The call is a check or a drain, merely follows another cause, or is still undecided.
	}
	_, recorded := w.hostAndProgressOf(n, hp.Host)
	key := progress.Key{Step: n.task.Path, Host: hp.Host}
	hasChanges := len(acts(hp.Changes)) > 0
	mayChange := hasChanges || hp.Deferred != "" // A deferred call is planned only during the run.
	// A task without a record is new, unless its block has cleaned up and thereby dropped the record.
	isAdded := w.runbookEdited && !recorded.HasRecord() && decision.Reason != resume.CleanedUp
	switch {
	case isAdded && mayChange, hasChanges && w.wasLeftInEffect(n, decision, hp):
		w.causes.LoadOrStore(key, laterWorkInDoubt) // laterWorkFollows from another item takes precedence
	case hasChanges:
		w.causes.Store(key, laterWorkFollows)
	}
}

// wasLeftInEffect reports whether the run has left a call's work in place, so that a planned change restores that work.
func (w *pastWork) wasLeftInEffect(n *node, decision resume.Decision, hp *HostPlan) bool {
	host, recorded := w.hostAndProgressOf(n, hp.Host) // A run_once task may have run on another host.
	switch decision.Reason {
	case resume.Finished:
		return w.stateAtStop(n, progress.Work{Step: n.task.Path, Host: host, Item: hp.Item}) == progress.Intact
	case simplyPlannedAgain: // This is the reason for Proxmox objects. They are not checked at a stop, so assume that they were intact.
		return recorded.IsDone() && n.isUserTask() && n.footprintOfModule().Reads == traits.Objects
	default:
		return false
	}
}

// isRepeatInDoubt reports whether a finished command would run again only because it stands after added or restored work.
// fresh has the tasks that make changes in this process.
func (w *pastWork) isRepeatInDoubt(pc pastCall, fresh *freshChanges) (inDoubt bool) {
	n := pc.node
	if !pc.call.runs() || !isUnguardedCommand(footprintOf(pc.call.args)) { // creates or unless would decide
		return false
	}
	if !w.isStillValid(n, pc.host, pc.recorded.MadeAt(pc.call.item)) { // it has not run, or is already due again
		return false
	}
	if w.hasFailedAssertionOn(n, pc.host) { // it is retried in any case
		return false
	}
	// One certain cause settles the matter, however many doubtful ones there are.
	const anyHost = ""
	for _, earlier := range w.book.nodes[:n.index] {
		cause, _ := w.causes.Load(progress.Key{Step: earlier.task.Path, Host: pc.host})
		usesNewResult := fresh.has(earlier, anyHost) && w.book.refersToResult(n, earlier)
		if cause == laterWorkFollows || usesNewResult {
			return false
		}
		inDoubt = inDoubt || cause == laterWorkInDoubt
	}
	return inDoubt
}

// askWhetherToRepeat applies the user's choice on whether to repeat a finished command, or marks the call as needing
// that choice. Only the planner calls it. The run follows the recorded choice.
func (w *pastWork) askWhetherToRepeat(pc pastCall) resume.Decision {
	return w.decideWithChoice(pc, resume.History{Finished: true, MayFollow: true}, questionLabels{resume.MayFollow: w.labelOfThisResume()})
}

// labelOfThisResume labels a choice with the number of stops so far. After another stop, the user is asked again.
func (w *pastWork) labelOfThisResume() string {
	return strconv.Itoa(w.StopsBefore(positionOfThisProcess))
}

// preventUnwantedRepeat keeps a command from being repeated against the user's choice, or merely because its task was renamed.
// h has the facts about the call. If applies is false, the ordinary rules decide.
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

// userDeclinedRepeat reports whether the user has chosen not to repeat a command after the change at this journal position.
func (w *pastWork) userDeclinedRepeat(n *node, host string, position int) bool {
	return slices.ContainsFunc(w.listChoices(), func(c progress.Choice) bool {
		isAboutTask := c.Step == n.task.Path && c.Host == host && c.Reason == resume.MayFollow
		inSameResume := w.StopsBefore(c.Position) == w.StopsBefore(position)
		return isAboutTask && c.Action == resume.Skip && inSameResume
	})
}
