package engine

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that a resume restores a config file, or runs a newly added task. A finished command after it must run again if it
// restarts the service, and must not if it takes a backup. Unless the command uses that task's result, pxrun cannot
// distinguish the two cases, and has to ask the user.
//
// A renamed command looks new, and would run twice too. Reordering a loop that includes a runbook also renames tasks. pxrun
// suspects a rename if the journal has the same command under another task, which no longer has it in the runbook.
//
// The reason of the first question is MayFollow, and that of the second is EditUnknown. The answer "continue" declines the
// repeat, and is stored as resume.Skip. Other unexpected repeats get a warning.

// causeOfWork says what the planned change of a task means for the finished commands after it.
type causeOfWork int

const (
	// laterWorkFollows means that later commands run again. The change comes from an edit, a retry, or starting over.
	laterWorkFollows causeOfWork = iota + 1
	// laterWorkInDoubt means that the user is asked. The task is new, or restores a state that was changed after the run
	// stopped.
	laterWorkInDoubt
)

// repeatReview finds the finished commands that would run again without a certain cause.
type repeatReview struct {
	*pastWork
	causes sync.Map // the causeOfWork of each progress.Key with a planned change
}

// recordCauseOfWork notes why a call makes changes. decision is what the resume does with the call, and hp is its new plan.
func (w *repeatReview) recordCauseOfWork(n *node, decision resume.Decision, hp *HostPlan) {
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
func (w *repeatReview) wasAddedByEdit(n *node, decision resume.Decision, host string) bool {
	_, recorded := w.hostAndProgressOf(n, host)
	recordWasDropped := decision.Reason == resume.CleanedUp // The task's block has failed, and starts over.
	return w.runbookEdited && !recorded.HasRecord() && !recordWasDropped
}

// wasLeftInEffect reports whether a call's work was in place when the run stopped. If the call has changes now, something has
// altered that work since, and the call restores it.
func (w *repeatReview) wasLeftInEffect(n *node, decision resume.Decision, hp *HostPlan) bool {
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
func (w *repeatReview) isRepeatInDoubt(pc pastCall, fresh *freshChanges) (inDoubt bool) {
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

// preventUnwantedRepeat precedes the ordinary rules of a resume. It asks about a command that may have been renamed, and skips
// one that the user has declined to repeat after an added task. If applies is false, the ordinary rules decide.
func (w resumeDecider) preventUnwantedRepeat(pc pastCall, facts resume.History) (_ resume.Decision, applies bool) {
	// A repeat is wanted if a block's cleanup may have reverted the command, or if the user has chosen to start over.
	if facts.CleanedUp || w.choices.callStartsOver(pc) {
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
func (w resumeDecider) decideOnRenamedCommand(pc pastCall, facts resume.History) resume.Decision {
	doubtID := w.doubtIDOfThisResume()
	if !facts.FollowsChange {
		doubtID = w.argumentsDigest(pc)
	}
	doubt := resume.History{Finished: true, EditUnknown: true}
	return w.choices.decideWithChoice(pc, doubt, doubtID)
}

// doubtIDOfThisResume returns the doubt ID for a choice that holds only for this resume: how often the run has stopped so far.
func (w *pastWork) doubtIDOfThisResume() string {
	return strconv.Itoa(w.StopsBefore(positionOfThisProcess))
}

// userDeclinedRepeat reports whether the user has chosen to continue when asked about task n for the given reason. It considers
// only one resume, the one to which the given position in the journal belongs.
func (w *pastWork) userDeclinedRepeat(n *node, host string, reason resume.Reason, position int) bool {
	return slices.ContainsFunc(w.choices.listChoices(), func(c progress.Choice) bool {
		isAboutTask := c.Step == n.task.Path && c.Host == host && c.Reason == reason
		inSameResume := w.StopsBefore(c.Position) == w.StopsBefore(position)
		return isAboutTask && c.Action == resume.Skip && inSameResume
	})
}

// mayBeRenamed checks these conditions for pc, which is a task (node) evaluated for one host and item.
func (w resumeDecider) mayBeRenamed(pc pastCall) bool {
	if !w.runbookEdited || !pc.call.runs() || !pc.node.isUserTask() || !isUnguardedCommand(pc.footprint()) {
		return false
	}
	commandIdentity := w.argumentsDigest(pc)
	if pc.recorded.Identities[pc.call.item] == commandIdentity {
		return false
	}
	for step := range w.recordedHosts { // These are the paths of all tasks in the journal.
		hasRunCommand := len(w.Tasks[progress.Key{Step: step, Host: pc.host}].ItemsByIdentity[commandIdentity]) > 0
		if step != pc.node.task.Path && hasRunCommand && !w.mayStillHaveCommand(step, pc.host, commandIdentity) {
			return true
		}
	}
	return false
}

// mayStillHaveCommand reports whether the runbook may still have the command in its old task, so that the new task is a copy.
// A call that is skipped or cannot be evaluated may have any command.
func (w resumeDecider) mayStillHaveCommand(step, host, commandIdentity string) bool {
	n := w.book.byPath(step)
	return n != nil && slices.ContainsFunc(w.callsOf(n, host, nil), func(pc pastCall) bool {
		return !pc.call.runs() || w.book.identities.Compare(commandIdentity, pc.call.args) == identity.Same
	})
}

// warnOfRepeatedCommand warns before a resume repeats a command that has already succeeded. The plan normally lists such
// commands under "Start over", so the warning is given only where the user may not learn it from that list:
//   - after a crash, when the run may continue unattended;
//   - in a retried task() call, because the journal of an older pxrun does not record the commands inside such a call;
//   - for a module written in Lua.
func (c *runningChange) warnOfRepeatedCommand(ctx context.Context, host string) {
	replaysCrash := c.r.b.past != nil && c.r.e.cfg.Replay
	isUnlisted := c.r.b.past != nil && c.n.usesSiteModule() // "Start over" omits the modules written in Lua.
	retriesWholeCall := c.r.b.past == nil && c.r.b.scriptCall.IsRetried()
	if !replaysCrash && !retriesWholeCall && !isUnlisted {
		return
	}
	isCommand := (c.Impact.Opaque && c.n.usesGeneralModule()) || (c.Imperative && c.n.usesSiteModule())
	isRepeatableHook := c.Hook != "" || c.r.b.repeatsOnResume(c.n)
	hasOwnWarning := replaysCrash && c.r.b.past.regeneratedOutputs.has(c.n.task.Path) // noteRegeneratedOutput warns of a lost output.
	if isCommand && !isRepeatableHook && !hasOwnWarning && hasSucceeded(c.r.e.cfg.Past.Progress, c.n.keyOn(host), c.ID) {
		text := "task " + cmp.Or(c.n.task.Name, c.n.spec.Name) + " runs again, although it has succeeded on this host before the resume"
		c.r.e.tell(ctx, c.n.task.Path, host, event.Warning{Text: text})
	}
}

func hasSucceeded(entries []progress.Entry, task progress.Key, changeID string) bool {
	return slices.ContainsFunc(entries, func(e progress.Entry) bool {
		isSuccess := e.Kind == progress.Made || e.Kind == progress.Unchanged
		return isSuccess && e.Step == task.Step && e.Host == task.Host && e.Change == changeID
	})
}

// repeatOnlyIfChosen returns repeat if the user has chosen to start over. Otherwise the command does not run again.
func (w *repeatReview) repeatOnlyIfChosen(pc pastCall, repeat resumption) resumption {
	decision := w.choices.decideWithChoice(pc, resume.History{Finished: true, MayFollow: true}, w.doubtIDOfThisResume())
	if decision.Action != resume.StartOver {
		return resumeDecider{w.pastWork}.skipCall(pc, decision)
	}
	repeat.decision = decision
	return repeat
}
