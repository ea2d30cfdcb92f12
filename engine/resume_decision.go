package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/zclconf/go-cty/cty"
)

// For each call (a task evaluated for one host and for_each item), a resumed run must decide whether to skip it, run it
// again, or ask the user. Both the planner and the run get that decision from decideResumption, which uses only the journal
// (pastWork) and the runbook. The planner then checks the decision against the host: see resume_review.go.
//
// The first of these cases decides:
//
//  1. A hook whose effect may be gone, such as one that silences alerts, is planned as in a new run.
//  2. A finished call is skipped if it cannot be evaluated any more, for example because it used a secret that was not stored.
//  3. A temporary change runs again, because its undo may have reverted it.
//  4. A Proxmox module is planned again, because it can read from the hosts whether its work is done.
//  5. A file that was changed by hand is skipped, if the user has chosen to keep it.
//  6. For all other commands, files and the like (general tasks), resumeGeneral consults the journal.
//
// A read is a read-only command of the site, and its answer is its output.

// resumption is the decision on how to resume a task for one host and item.
type resumption struct {
	// decision is the zero value for a task that is simply planned again.
	decision resume.Decision
	// oldValue and newValue are shown in a question about a value that has changed.
	oldValue, newValue string
	keepsOld           bool // The choice to continue uses the old value.
	oldLost            bool // The old value is not available.
	// result is the one that the task had, as far as it is known.
	result HostResult
	// skipped says that the call is neither planned nor run again.
	skipped bool
	// assumedCause is a later change of the run that may have altered the call's work, or nil.
	assumedCause *certainty.Change
	// made reports whether the command with this change ID has run and must not be repeated. It may be nil.
	made func(id string) bool
	// ownAnswerDigest identifies the answer that the run itself has caused. Suppose that a read printed "on", and a later task
	// set "off". If the repeated read prints "off", which has this digest, later tasks still get "on".
	ownAnswerDigest string
	// ranUnchanged says that the command has run, but its changed_when was false.
	ranUnchanged bool
	// replayedFailure is set if the task fails as it did before, and is not tried again.
	replayedFailure *replayedError
	// refusal is why the run cannot be resumed by this process.
	refusal error
}

// covers reports whether all changes of a plan are commands or restarts that were made before the resume.
func (r resumption) covers(changes []module.Change) bool {
	if r.made == nil || len(changes) == 0 {
		return false
	}
	for _, c := range changes {
		isCommand := c.Imperative && !c.Asks // A question to the user is asked again.
		if !isCommand || !r.made(c.ID) {
			return false
		}
	}
	return true
}

// countsAsChangedEarlier reports whether later tasks see the task as changed, because of an earlier process of the run.
func (t *target) countsAsChangedEarlier() bool {
	commandHasRun := t.madeBefore
	return t.resumed.result.Changed || (commandHasRun && !t.resumed.ranUnchanged)
}

// decideResumption goes through the six cases. fresh has the tasks that make changes in this process.
func (w *pastWork) decideResumption(n *node, c *call, s Scope, fresh *freshChanges) resumption {
	if isNewRun := w == nil; isNewRun || w.book.repeatsOnResume(n) { // 1
		return resumption{}
	}
	pc := w.pastCallOf(n, c, s)
	if result, applies := w.resultWithoutOutput(n, c); applies { // 2
		return resumption{skipped: true, result: result}
	}
	if w.Temporary[n.task.Path] { // 3
		return resumption{decision: decisionWithoutChoice(resume.History{Finished: pc.recorded.IsDone(), Undone: true})}
	}
	if !n.usesGeneralModule() { // 4
		return w.resumeProxmoxTask(pc, fresh)
	}
	if w.keepsFile(pc, fresh) { // 5. WorkReverted is the reason under which the user was asked about the file.
		return w.skipCall(pc, resume.Decision{Action: resume.Skip, Reason: resume.WorkReverted})
	}
	r := w.resumeGeneral(pc, fresh) // 6

	// The journal knows the items of a loop by position, so it misleads if another item has moved into this one's place.
	if moved := w.checkSameLoopItem(pc, r.decision); moved != nil {
		return resumption{refusal: moved}
	}
	// A rolling block must return to a finished host if a command runs again there.
	if w.reopensHost(pc, r.decision, fresh) {
		w.reopened.Store(blockHost{n.block, c.host}, true)
	}
	return r
}

// resumeProxmoxTask lets a task be planned again. The exception is an outcome that the runbook has already handled, such as
// a rescued failure. That outcome stands, unless the user has edited the runbook or starts over.
func (w *pastWork) resumeProxmoxTask(pc pastCall, fresh *freshChanges) resumption {
	if w.engine.cfg.Edited || w.callStartsOver(pc) {
		return resumption{}
	}
	handledOutcome, _ := w.resumeInBlock(pc.node, pc.call, pc.scope, fresh) // It is the zero value if there is none.
	return handledOutcome
}

// decisionWithoutChoice returns the decision that follows from the facts alone.
func decisionWithoutChoice(facts resume.History) resume.Decision {
	return resume.Decide(facts, resume.NoChoice)
}

// repeatOrSkipCall repeats a call if the decision is to start over. Otherwise it skips the call, also while a question is open.
func (w *pastWork) repeatOrSkipCall(pc pastCall, decision resume.Decision) resumption {
	if decision.Action == resume.StartOver {
		return w.repeatCall(pc, decision)
	}
	return w.skipCall(pc, decision)
}

// skipCall leaves a call finished, and gives later tasks its recorded result.
func (w *pastWork) skipCall(pc pastCall, decision resume.Decision) resumption {
	return resumption{decision: decision, skipped: true, result: w.itemResult(pc.node, pc.host, pc.call, pc.recorded)}
}

// repeatCall lets a call be planned as in a new run. Later tasks still see its earlier change.
func (w *pastWork) repeatCall(pc pastCall, decision resume.Decision) resumption {
	r := w.loadRecordedResult(pc)
	r.decision = decision
	// A read that runs again only because an earlier task does must not report the run's own later changes.
	if decision.Reason == resume.FollowsChange && r.result.Outputs != cty.NilVal && w.isUnchangedRead(pc) {
		r.ownAnswerDigest = w.loadAnswer(pc).Digest // the answer when the run stopped
	}
	return r
}

// loadRecordedResult returns a resumption that has the call's earlier result, if any, and no decision yet.
func (w *pastWork) loadRecordedResult(pc pastCall) resumption {
	if pc.hasNoRecord() {
		return resumption{}
	}
	return resumption{
		result:  w.itemResult(pc.node, pc.host, pc.call, pc.recorded),
		refusal: w.refuseIfConditionFlipped(pc.node, pc.call, pc.recorded),
	}
}

// isUnchangedRead reports whether a call is a read-only command with its original arguments, on whose output no assertion
// has failed.
func (w *pastWork) isUnchangedRead(pc pastCall) bool {
	return pc.isRead() && w.compareArguments(pc) == identity.Same && !w.hasFailedAssertionOn(pc.node, pc.host)
}
