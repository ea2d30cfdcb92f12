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
//  1. A check, or a hook that prepares something, is planned as in a new run.
//  2. A finished call that cannot be evaluated, because an output is lost that no remaining task needs, is skipped.
//  3. A temporary change runs again, because its undo may have reverted it.
//  4. A Proxmox module is planned again, because it can read from the hosts whether its work is done.
//  5. A file that was changed by hand is skipped, if the user has chosen to keep it.
//  6. For all other commands, files and the like (general tasks), resumeGeneral consults the journal.
//
// A read is a read-only command of the site, and its answer is its output.

// resumption is the decision on how to resume a task for one host and item.
type resumption struct {
	// decision is the zero value for a task that is simply planned again. oldValue and newValue are what differs.
	decision           resume.Decision
	oldValue, newValue string
	keepsOld, oldLost  bool // Continuing uses the old value; the old value is not available.
	// result is the one that the task had, as far as it is known.
	result HostResult
	// skipped says that the task was completed and must not be planned again, since later tasks have changed what it reads.
	// If that is only assumed, doubt is the later change.
	skipped      bool
	assumedCause *certainty.Change
	// made reports whether a change that cannot be read back was made and must not be repeated. It may be nil.
	made func(id string) bool
	// ownAnswerDigest is the digest of the output that a read returns because of the run's own later changes. If the read
	// returns that output again, its original output is used instead.
	ownAnswerDigest string
	// ranUnchanged says that the command has run, and did not count as a change.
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
	return t.resumed.result.Changed || (t.madeBefore && !t.resumed.ranUnchanged)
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
	if w.keepsFile(pc, fresh) { // 5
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
	r, _ := w.resumeInBlock(pc.node, pc.call, pc.scope, fresh)
	return r
}

// decisionWithoutChoice returns the decision that follows from the facts alone.
func decisionWithoutChoice(facts resume.History) resume.Decision { return resume.Decide(facts, "") }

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
	r := resumption{decision: decision}
	if !pc.hasNoRecord() {
		r.result = w.itemResult(pc.node, pc.host, pc.call, pc.recorded)
		r.refusal = w.refuseIfConditionFlipped(pc.node, pc.call, pc.recorded)
	}
	// A read that runs again only because an earlier task does must not pass on the run's own later changes: see ownAnswerDigest.
	if decision.Reason == resume.FollowsChange && r.result.Outputs != cty.NilVal && w.isUnchangedRead(pc) {
		r.ownAnswerDigest = w.loadAnswer(pc).Digest
	}
	return r
}

// isUnchangedRead reports whether a call is a read-only command with its original arguments, on whose output no assertion
// has failed.
func (w *pastWork) isUnchangedRead(pc pastCall) bool {
	return isRead(footprintOf(pc.call.args)) && w.compareArguments(pc) == identity.Same && !w.hasFailedAssertionOn(pc.node, pc.host)
}
