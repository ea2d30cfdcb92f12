package replay

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/textdiff"
)

// Before a Lua runbook is resumed, each read has up to three results ("answers"): the first one, the one when the run
// stopped, and the present one. An answer is mixed if it differs both because of the run's own changes and for other
// reasons. For example, a list of guests shows a guest that the run has stopped, and also new uptimes.
//
// This file separates the two causes. It judges an answer with a dry run, which executes the script with that answer
// and makes no change, and compares the outcome with r.current, the dry run with the recorded answers.

// maxMixedAnswer is the size of the largest answer that is compared word by word.
const maxMixedAnswer = 2 << 20

// isMixed reports whether an answer that differs from the one at the stop may also show the run's own changes.
func (r *reviewer) isMixed(c *pastCall) bool {
	stop := r.answerAtStop(c)
	return stop != "" && stop != r.firstAnswer(c) && len(r.laterChangesAffecting(c)) > 0
}

// removeOwnChanges takes the run's own changes out of a present answer. No host has given the resulting answer, so it is
// used only if each change that follows from it also follows from the first or the present answer.
func (r *reviewer) removeOwnChanges(c *pastCall) {
	now := r.presentAnswer(c)
	if !r.isMixed(c) || now.Failed || len(now.Value) > maxMixedAnswer {
		return
	}
	value := textdiff.Revert(r.firstAnswer(c), r.answerAtStop(c), now.Value)
	if value == now.Value || !json.Valid([]byte(value)) { // answers are stored as JSON, which a textual revert can break
		return
	}
	dry := r.dryRunWith(c.decision(Revised, value))
	if dry.failed() && !r.current.failed() {
		return
	}
	known := slices.Concat(r.current.remainingWork(), r.dryRunWith(c.decision(Revised, now.Value)).remainingWork())
	digests := lists.Map(known, address.digest)
	isUnknownChange := func(at address) bool { return !slices.Contains(digests, at.digest()) }
	if !slices.ContainsFunc(dry.remainingWork(), isUnknownChange) {
		now.Value = value
		r.derived[c.address()] = now // presentAnswer returns this from now on
	}
}

// looksReverted reports whether the script behaves with the present answer as it did with the first answer, and
// differently with the answer at the stop. This suggests that somebody has reverted the run's work.
func (r *reviewer) looksReverted(c *pastCall) bool {
	if !r.isMixed(c) {
		return false
	}
	atStop := r.dryRunWith(c.decision(Revised, r.answerAtStop(c)))
	findsWorkDone := !atStop.failed() && len(atStop.visits) < len(r.current.visits) // the script makes fewer calls
	if !findsWorkDone {
		return false
	}
	now := r.dryRunWith(c.decision(Revised, r.presentAnswer(c).Value))
	return !now.failed() && len(now.visits) == len(r.current.visits) && slices.Equal(now.remainingWork(), r.current.remainingWork())
}

// mayBeSavedValue reports whether the run may still need a first answer that cannot be read again. The run may have
// overwritten the value, or used it in a command, like a date in a name. dry is the dry run with the present answer.
func (r *reviewer) mayBeSavedValue(c *pastCall, dry *dryRun) bool {
	if dry.failed() {
		return false // the script rejects the present answer, which the first one must not hide
	}
	if r.derived[c.address()].Value != "" {
		return false // the answer already allows for the run's own changes
	}
	if r.answerAtStop(c) == "" { // nothing shows who has changed the value, so any later change may have
		return r.touchesAny(c, r.laterChangesAffecting(c))
	}
	// replacedIn has the finished changes that would get other arguments from the present answer.
	isCommand := func(at address) bool { return r.described[at].Command }
	return r.isMixed(c) && slices.ContainsFunc(slices.Collect(maps.Keys(r.replacedIn(dry))), isCommand)
}
