package engine

import (
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a run has read the version "1.0" from a host and then failed, and that the resume finds "2.0" there. This file turns
// such a finding into a question for the user: continue, or start over?
//
// Nothing here waits for input. The first plan of the resume only contains the question. Once the user has chosen, the plan is
// made again with the choice in cfg.OnDoubt, and the same code records and applies the choice.
//
// A pastCall is a task on one host and item, with its entry in the journal. A resumption is the decision to skip that call, to
// repeat it, or to ask. In names, "answer" means the output of a read, and never the user's choice.

// externalChange describes how a finished call differs on the host now. The zero value means that it does not.
type externalChange struct {
	// History has the finding as input for resume.Decide, for example AnswerChanged or WorkReverted.
	resume.History
	// oldValue and newValue are shown in the question.
	oldValue, newValue string
	// repeatsRead says that the read or check is made again after the choice.
	repeatsRead bool

	// The choice to continue normally uses the new value. These are the special cases.
	keepsOld    bool // The run itself may have overwritten the old value, so continuing uses the recorded one.
	oldLost     bool // The old value is not available, so both choices use the new one.
	overwritten bool // The old value is not available, and the run itself has replaced it, so the resume must refuse.
}

// askAboutExternalChange returns the question, or the result of the user's choice. There are three cases:
//
//  1. The change matters by itself. The user is asked about it, or has chosen already.
//  2. It is a new answer that raises no question, but the user has made a choice about another one. It is accepted too.
//  3. Otherwise fromJournal stands, which is the decision that was made without looking at the host.
func (p *planner) askAboutExternalChange(pc pastCall, fromJournal resumption, change externalChange) resumption {
	w := p.b.past
	change.Finished = true // Only finished calls get here.
	doubtID := w.doubtIDOfExternalChange(pc, change)
	decision := w.decideWithChoice(pc, change.History, doubtID) // This also records a new choice.
	// The reason Finished means that nothing speaks against skipping the call.
	if changeMatters := decision.Reason != resume.Finished; changeMatters {
		return p.resumptionAfterChange(pc, decision, change)
	}
	if userHasChosen := w.engine.cfg.OnDoubt != resume.NoChoice; userHasChosen && change.repeatsRead {
		// If a task runs on "installed && enabled", the user may have been asked about only one read, but the run needs both.
		// Skip is how the choice to continue is stored. The read is still repeated, because of its doubt ID.
		accepted := w.choose(pc, resume.Decision{Action: resume.Skip, Reason: resume.AnswerChanged}, doubtID)
		return p.resumptionAfterChange(pc, accepted, change)
	}
	return fromJournal
}

// doubtIDOfExternalChange returns an ID that tells this change from later changes of the same call. It is stored with the
// choice, as Choice.Occasion, and the user is not asked twice about one doubt ID.
//
// A read gets a new doubt ID each time it runs. Any other call gets one each time the run stops and checks that finished
// call.
func (w *pastWork) doubtIDOfExternalChange(pc pastCall, change externalChange) string {
	if change.repeatsRead {
		positionInJournal := pc.recorded.End
		return repeatedReadPrefix + strconv.Itoa(positionInJournal)
	}
	stopsThatCheckedCall := w.CheckCount[pc.work()]
	return strconv.Itoa(stopsThatCheckedCall)
}

// resumptionAfterChange computes the resumption anew, because a choice may just have been recorded. It then adds what the plan
// shows to the user.
func (p *planner) resumptionAfterChange(pc pastCall, decision resume.Decision, change externalChange) resumption {
	r := p.b.past.decideResumption(pc.node, pc.call, pc.scope, &p.fresh)
	r.decision = decision
	r.external = change
	r.assumedCause = nil // What the host has shown replaces the journal's guess at a cause.
	return r
}
