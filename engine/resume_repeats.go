package engine

import (
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that a resume restores a config file, or runs a newly added task. A finished command after it must run again if it
// restarts the service, and must not if it takes a backup. Unless the command uses that task's result, pxrun cannot
// distinguish the two cases, and has to ask the user.
//
// This file finds those commands. As the planner goes through the tasks (nodes), it notes why each one makes changes. At a
// finished command, it then looks at the causes so far.

// causeOfWork says what the planned change of a task means for the finished commands after it.
type causeOfWork int

const (
	// laterWorkFollows means that later commands run again. The change comes from an edit, a retry, or starting over.
	laterWorkFollows causeOfWork = iota + 1
	// laterWorkInDoubt means that the user is asked. The task is new, or restores a state that was changed after the run
	// stopped.
	laterWorkInDoubt
)

// recordCauseOfWork notes why a call makes changes. decision is what the resume does with the call, and hp is its new plan.
func (w *pastWork) recordCauseOfWork(n *node, decision resume.Decision, hp *HostPlan) {
	if !n.affectsLaterTasks() || decision.Reason == resume.FollowsChange || decision.Action == resume.Ask {
		return // The call is a check or a drain, merely follows another cause, or is still undecided.
	}
	if w.Renewed[n.task.Path] { // The task only renews a change that expires, such as a silence of alerts.
		return
	}
	isAdded := w.wasAddedByEdit(n, decision, hp.Host)
	hasChanges := len(withoutQuestions(hp.Changes)) > 0
	mayChange := hasChanges || hp.isDeferred() // A deferred call is planned only during the run.

	// All items of a task share one entry, in which laterWorkFollows takes precedence.
	key := n.keyOn(hp.Host)
	switch {
	case isAdded && mayChange:
		w.causes.LoadOrStore(key, laterWorkInDoubt)
	case hasChanges && w.wasLeftInEffect(n, decision, hp):
		w.causes.LoadOrStore(key, laterWorkInDoubt)
	case hasChanges:
		w.causes.Store(key, laterWorkFollows)
	}
}

// wasAddedByEdit takes a task of an edited runbook as new if the journal has no record of it.
func (w *pastWork) wasAddedByEdit(n *node, decision resume.Decision, host string) bool {
	_, recorded := w.hostAndProgressOf(n, host)
	recordWasDropped := decision.Reason == resume.CleanedUp // The task's block has failed, and starts over.
	return w.runbookEdited && !recorded.HasRecord() && !recordWasDropped
}

// wasLeftInEffect reports whether a call's work was in place when the run stopped. If the call has changes now, something has
// altered that work since, and the call restores it.
func (w *pastWork) wasLeftInEffect(n *node, decision resume.Decision, hp *HostPlan) bool {
	host, recorded := w.hostAndProgressOf(n, hp.Host) // A run_once task may have run on another host.
	switch decision.Reason {
	case resume.Finished:
		return w.stateAtStop(n, n.workOn(host, hp.Item)) == progress.Intact
	case simplyPlannedAgain: // This is the reason for Proxmox objects. They are not checked at a stop, so assume that they were intact.
		return recorded.IsDone() && n.isUserTask() && (n.usesSiteModule() || n.footprintOfModule().Reads == traits.Objects)
	case resume.Undone:
		// The task's own undo has reverted its work. An `always` undo would have run after a success too, so it probably leaves
		// the work of later tasks valid. Treat the call as one that restores its work, so that the user is asked about those tasks.
		return recorded.UndoneItems[hp.Item] == progress.UndoneAlways
	default:
		return false
	}
}

// isRepeatInDoubt reports whether a finished command would run again only because it stands after added or restored work.
// fresh has the tasks that make changes in this process.
func (w *pastWork) isRepeatInDoubt(pc pastCall, fresh *freshChanges) (inDoubt bool) {
	n := pc.node
	if !pc.call.runs() || !isUnguardedCommand(pc.footprint()) { // creates or unless would decide
		return false
	}
	if !w.isStillValid(n, pc.host, pc.recorded.MadeAt(pc.call.item)) { // it has not run, or is already due again
		return false
	}
	if w.hasFailedAssertionOn(n, pc.host) { // it is retried in any case
		return false
	}
	// One certain cause settles the matter, however many doubtful ones there are.
	for _, earlier := range w.book.nodes[:n.index] {
		cause, _ := w.causes.Load(earlier.keyOn(pc.host))
		usesNewResult := fresh.has(earlier, anyHost) && w.book.refersToResult(n, earlier)
		if cause == laterWorkFollows || usesNewResult {
			return false
		}
		inDoubt = inDoubt || cause == laterWorkInDoubt
	}
	return inDoubt
}
