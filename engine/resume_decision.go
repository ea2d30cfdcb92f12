package engine

import (
	"cmp"
	"slices"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// For each call (a task evaluated for one host and for_each item), a resumed run must decide whether to skip it, run it
// again, or ask the user. Both the planner and the run get that decision from decideResumption, which uses only the journal
// (pastWork) and the runbook. The planner then checks the decision against the host: see resume_review.go.
//
// A read is a read-only command of the site, and its answer is its output.

// resumption is the decision on how to resume a task for one host and item.
type resumption struct {
	// decision is the zero value for a task that is simply planned again. oldValue and newValue are what differs.
	decision           resume.Decision
	oldValue, newValue string
	keepsOld, oldLost  bool // see resume.Item
	// result is the one that the task had, as far as it is known.
	result HostResult
	// superseded says that the task was completed and must not be planned again, since later tasks have changed what it reads.
	// If that is only assumed, doubt is the later change.
	superseded bool
	doubt      *certainty.Change
	// made reports whether a change that cannot be read back was made and must not be repeated. It may be nil.
	made func(id string) bool
	// ownAnswer is the digest of the output that a read returns because of the run's own later changes. If the read
	// returns that output again, its original output is used instead.
	ownAnswer string
	// ranUnchanged says that the command has run, and did not count as a change.
	ranUnchanged bool
	// failure is set if the task fails as it did before, and is not tried again.
	failure *replayedError
	// problem is why the run cannot be resumed by this process.
	problem error
}

// covers reports whether all changes of a plan are commands or restarts that were made before the resume.
func (r resumption) covers(changes []module.Change) bool {
	return r.made != nil && len(changes) > 0 && !slices.ContainsFunc(changes, func(c module.Change) bool {
		return isVerifiable(c) || c.Asks || !r.made(c.ID)
	})
}

// changedBefore reports whether later tasks see the task as changed, because of an earlier process of the run.
func (t *target) changedBefore() bool {
	return t.resumed.result.Changed || (t.madeBefore && !t.resumed.ranUnchanged)
}

// decideResumption decides whether a call is skipped, repeated or in doubt. fresh has the tasks that make changes in
// this process.
func (w *pastWork) decideResumption(n *node, c *call, s Scope, fresh *freshChanges) (r resumption) {
	if w == nil || w.b.repeatsOnResume(n) {
		return r
	}
	pc := w.pastCallOf(n, c, s)
	if result, applies := w.resultWithoutOutput(n, c); applies {
		return resumption{superseded: true, result: result}
	}
	if w.Temporary[n.task.Path] { // The task has an undo, which may have reverted its work.
		return resumption{decision: resume.Decide(resume.History{Finished: pc.recorded.IsDone(), Undone: true}, "")}
	}
	if !n.isGeneral() { // Unlike a command, a Proxmox module can read from the hosts whether its work is done.
		if !w.e.cfg.Edited && !w.callStartsOver(pc) {
			r, _ = w.resumeInBlock(n, c, s, fresh)
		}
		return r
	}
	if w.keepsFile(pc, fresh) {
		return w.skipCall(pc, resume.Decision{Action: resume.Skip, Reason: resume.WorkReverted})
	}
	r = w.resumeGeneral(pc, fresh)
	if moved := w.checkSameLoopItem(pc, r.decision); moved != nil {
		return resumption{problem: moved}
	}
	if w.reopensHost(pc, r.decision, fresh) {
		w.reopened.Store(blockHost{n.block, c.host}, true)
	}
	return r
}

// resumeGeneral decides on a call of a general-purpose module, such as command or file. A choice of the user comes first,
// then the rules of package resume. If neither repeats or skips the call, its recorded result is reused.
func (w *pastWork) resumeGeneral(pc pastCall, fresh *freshChanges) resumption {
	choice := w.choiceOn(pc)
	if choice.Action == resume.StartOver || usesCurrentAnswer(choice) {
		return w.repeatCall(pc, choice.Decision)
	}
	h := w.historyOf(pc, fresh)
	if decision, applies := w.decideOnRepetition(pc, h.History); applies {
		if decision.Action == resume.StartOver {
			return w.repeatCall(pc, decision)
		}
		return w.skipCall(pc, decision)
	}
	if !h.FollowsChange && !h.CleanedUp {
		if r, applies := w.resumeWithOtherArguments(pc, h.History); applies {
			return r
		}
	}
	decision := w.decide(pc, h.History, h.occasions)
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	if decision.Reason == resume.EditOfFinishedHost || decision.Reason == resume.EditOfFinishedBlock {
		return w.skipCall(pc, decision)
	}
	// After an edit or a choice to start over, a recorded result or failure no longer applies.
	followsEdit := w.edited && h.FollowsChange
	if h.Edited || followsEdit || w.callStartsOver(pc) {
		return w.repeatCall(pc, decision)
	}
	r, inBlock := w.resumeInBlock(pc.node, pc.call, pc.scope, fresh)
	switch {
	case inBlock: // The rules for blocks have decided.
	case h.FollowsChange:
		r = w.repeatCall(pc, decision)
	default:
		r = w.reuseResult(pc)
	}
	r.decision = cmp.Or(r.decision, decision)
	return r
}

// resumeWithOtherArguments decides on a call that differs from the recorded one although its work was not edited: it has
// moved within its for_each, or a read has got a new answer.
func (w *pastWork) resumeWithOtherArguments(pc pastCall, h resume.History) (_ resumption, applies bool) {
	finished := resume.Decide(resume.History{Finished: true}, "")
	choice, renewed := w.choiceOnAnswer(pc)
	isSameWork := renewed && h.Finished && pc.call.known() && !w.hasNewList(pc)
	if isSameWork && w.compareArguments(pc) != identity.Same {
		return w.resumeWithNewAnswer(pc, choice), true
	}
	if !h.Edited {
		return resumption{}, false
	}
	result, moved := w.resultOfMovedItem(pc)
	return resumption{decision: finished, superseded: true, result: result}, moved
}

// resumeWithNewAnswer decides on a finished call whose arguments come from a repeated read. choice is about that read.
func (w *pastWork) resumeWithNewAnswer(pc pastCall, choice progress.Choice) resumption {
	_, wasPerformed := pc.recorded.Identities[pc.call.item]
	hasRun := wasPerformed || pc.recorded.HasMade(pc.call.item)
	changesHost := pc.node.causesWork() && !isRead(footprintOf(pc.call.args))
	switch {
	case !changesHost || !hasRun: // Running the call repeats no change, so the choice does not apply.
		return w.repeatCall(pc, resume.Decide(resume.History{Finished: true}, ""))
	case choice.Action == resume.Skip:
		return w.skipCall(pc, choice.Decision)
	}
	return w.repeatCall(pc, choice.Decision)
}

// skipCall leaves a call finished, and gives later tasks its recorded result.
func (w *pastWork) skipCall(pc pastCall, decision resume.Decision) resumption {
	return resumption{decision: decision, superseded: true, result: w.itemResult(pc.node, pc.host, pc.call, pc.recorded)}
}

// repeatCall lets a call be planned as in a new run. Later tasks still see its earlier change.
func (w *pastWork) repeatCall(pc pastCall, decision resume.Decision) resumption {
	r := resumption{decision: decision}
	if !pc.hasNoRecord() {
		r.result = w.itemResult(pc.node, pc.host, pc.call, pc.recorded)
		r.problem = w.checkCondition(pc.node, pc.call, pc.recorded)
	}
	if decision.Reason == resume.FollowsChange && r.result.Outputs != cty.NilVal && w.isUnchangedRead(pc) {
		r.ownAnswer = w.loadAnswer(pc).Digest
	}
	return r
}

// isUnchangedRead reports whether a call is a read-only command with its original arguments, on whose output no assertion
// has failed.
func (w *pastWork) isUnchangedRead(pc pastCall) bool {
	return isRead(footprintOf(pc.call.args)) && w.compareArguments(pc) == identity.Same && !w.failedCheckUses(pc.node, pc.host)
}
