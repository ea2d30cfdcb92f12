package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Before a Lua runbook is resumed, this file detects finished work that somebody has reverted. There are two signs:
//   - A state that a call has declared, such as the content of a file, is no longer in effect.
//   - A read gives its first result ("answer") again, although it gave another one when the run stopped. For example,
//     the script found a directory missing and created it, and now the directory is missing again.
//
// r.current is a dry run of the script, which shows the calls that the resume would make.

// reviewEffect checks whether somebody has reverted the state that a finished call declared.
func (r *reviewer) reviewEffect(c *pastCall) {
	if r.afterCrash || r.presentAnswer(c).Value == InEffect || r.answerAtStop(c) == NotInEffect {
		return
	}
	overwritten := slices.ContainsFunc(r.laterChangesAffecting(c), func(later *pastCall) bool {
		notSeenAtStop := r.answerAtStop(c) == "" || later.position > c.stopPosition
		return notSeenAtStop && later.On == c.On && !r.described[later.address()].Command
	})
	if !overwritten {
		r.noteReverted(c)
	}
}

// reviewUnchangedAnswer handles a read whose present answer equals its first answer. If the run had changed that data,
// somebody may have reverted the run's work.
func (r *reviewer) reviewUnchangedAnswer(c *pastCall) {
	v := r.current.reached[c.address()]
	inFinishedStep := v != nil && v.inFinishedStep
	if (c.mustRepeat || c.redone) && !inFinishedStep { // repeating the read loses no original value
		r.addDecisions(c.decision(Retry, ""))
		return
	}
	atStop := r.answerAtStop(c)
	if r.afterCrash || atStop == r.firstAnswer(c) {
		return
	}
	if atStop == "" && !r.guardsFinishedWork(c) { // nothing suggests that the run had changed the answer
		return
	}
	staysFinished := func(later *pastCall) bool {
		belongs := !inFinishedStep || r.past.isInside(later.Scope, r.past.stepAround(c.Scope))
		return belongs && r.isFinishedChange(later) && r.actionFor(later) == resume.Skip
	}
	changes := r.laterChangesAffecting(c)
	changedSinceStop := r.answerAtStop(c) != "" && len(changes) > 0 && changes[len(changes)-1].position > c.stopPosition
	if !changedSinceStop && slices.ContainsFunc(changes, staysFinished) {
		r.noteReverted(c)
	}
}

// guardsFinishedWork reports whether the script has made changes only because a read found something missing.
func (r *reviewer) guardsFinishedWork(c *pastCall) bool {
	found := r.described[c.address()].AsSuccess
	if found == "" {
		return false
	}
	dry := r.dryRunWithResults([]Entry{c.decision(Revised, found)})
	isSkipped := func(later *pastCall) bool { return r.current.replays(later) && dry.reached[later.address()] == nil }
	sameRest := dry.failed() == r.current.failed() && slices.Equal(dry.remainingWork(), r.current.remainingWork())
	return sameRest && slices.ContainsFunc(r.laterChangesAffecting(c), isSkipped)
}

// noteReverted records that somebody has reverted the work of a call, and applies the user's choice.
func (r *reviewer) noteReverted(c *pastCall) {
	r.factsOf(c).WorkReverted = true
	if r.actionFor(c) == resume.StartOver {
		r.addDecisions(c.decision(Retry, ""))
		return
	}
	r.addDecisions(c.decision(AtStop, r.presentAnswer(c).Value)) // a later resume does not ask the same question
}
