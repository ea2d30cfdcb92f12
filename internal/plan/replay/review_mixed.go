package replay

import (
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/textdiff"
)

// This file handles answers that mix the run's own changes with others, such as a list of guests with their uptimes.

// maxMixedAnswer is the size of the largest answer that is compared word by word.
const maxMixedAnswer = 2 << 20

// isMixed reports whether an answer that differs from the one at the stop may also show the run's own changes.
func (r *reviewer) isMixed(c *pastCall) bool {
	stop := r.stopOf(c)
	return stop != "" && stop != r.firstOf(c) && len(r.changesOf(c)) > 0
}

// removeOwnChanges takes the run's own changes out of a present answer. No host has given the resulting answer, so it is
// used only if each change that follows from it also follows from the first or the present answer.
func (r *reviewer) removeOwnChanges(c *pastCall) {
	now := r.answerOf(c)
	if !r.isMixed(c) || now.Failed || len(now.Value) > maxMixedAnswer {
		return
	}
	value := textdiff.Revert(r.firstOf(c), r.stopOf(c), now.Value)
	if value == now.Value || !json.Valid([]byte(value)) {
		return
	}
	t := r.try(c.decision(Revised, value))
	if t.failed() && !r.current.failed() {
		return
	}
	known := slices.Concat(r.current.work(), r.try(c.decision(Revised, now.Value)).work())
	digests := lists.Map(known, address.digest)
	if !slices.ContainsFunc(t.work(), func(at address) bool { return !slices.Contains(digests, at.digest()) }) {
		now.Value = value
		r.own[c.address()] = now
	}
}

// looksReverted reports whether the script can distinguish a mixed answer from the one at the stop, but not from the first.
func (r *reviewer) looksReverted(c *pastCall) bool {
	if !r.isMixed(c) {
		return false
	}
	atStop := r.try(c.decision(Revised, r.stopOf(c)))
	if atStop.failed() || len(atStop.visits) >= len(r.current.visits) {
		return false
	}
	now := r.try(c.decision(Revised, r.answerOf(c).Value))
	return !now.failed() && len(now.visits) == len(r.current.visits) && slices.Equal(now.work(), r.current.work())
}

// describeOmitted names the remaining work that a trial with a new answer leaves out, or returns "".
func (r *reviewer) describeOmitted(t *trial) string {
	omitted := lists.Filter(r.current.work(), func(at address) bool { return t.reached[at] == nil })
	if t.failed() || len(t.work()) >= len(r.current.work()) {
		return ""
	}
	names := lists.Map(omitted, func(at address) string { return r.described[at].Work })
	return " (with the new answer, the script omits " + humanize.Few(names, 3) + ")"
}
