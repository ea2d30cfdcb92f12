package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A Lua script can fail although none of its calls has failed, for example when it asserts that a command's exit status
// is 0. A resume that reused the recorded status would fail again, so it must find that command and retry it.
//
// This file finds such calls by experiment. A dry run executes the script without making changes, with some recorded
// results replaced by better ones. If it gets further than r.current, the dry run without the replacements, then those
// results have caused the error.

// findCauses returns the substituted results that the script needs to get past its error. Their calls are the causes
// of the error.
func (r *reviewer) findCauses() (causes []Entry) {
	suspects := r.findSuspects()
	withAll := r.dryRunWithResults(suspects)
	for i, e := range suspects {
		without := r.dryRunWithResults(slices.Delete(slices.Clone(suspects), i, i+1))
		isCommand := r.past.calls[address{e.Scope, e.Key}].Kind == Change
		otherError := withAll.failed() && without.failed() && withAll.err.Error() != without.err.Error()
		if withAll.getsFurther(without) || (isCommand && otherError) {
			causes = append(causes, e)
		}
	}
	return causes
}

// findSuspects returns a substitute for each result that may have caused the error: a success for a bad exit status or
// an expired wait, and the present answer for a read whose answer has changed.
func (r *reviewer) findSuspects() (suspects []Entry) {
	for _, c := range r.calls {
		d, now := r.described[c.address()], r.presentAnswer(c)
		var substitute Entry
		switch {
		case !r.current.replays(c):
			continue
		case c.Kind == Change && d.AsSuccess != "":
			substitute = c.decision(Revised, d.AsSuccess)
		case c.Value == TimedOut:
			substitute = c.decision(Retry, "")
		case c.Kind == Read && r.hasNewAnswer(c):
			substitute = c.decision(Revised, now.Value)
		default:
			continue
		}
		if !r.stopsAt(c, r.dryRunWithResults([]Entry{substitute})) {
			suspects = append(suspects, substitute)
		}
	}
	return suspects
}

// stopsAt reports whether a dry run fails directly after a call that the real run got past.
func (r *reviewer) stopsAt(c *pastCall, dry *dryRun) bool {
	if !dry.failed() || dry.getsFurther(r.current) || dry.err.Error() == r.current.err.Error() {
		return false
	}
	later := lists.Filter(r.callsAfter(c), r.isFinishedChange)
	return len(later) > 0 && !slices.ContainsFunc(later, dry.replays)
}

// findBadOutputs handles one command that ran on several machines. If the output of one machine lets the script pass,
// the other outputs have failed its check.
func (r *reviewer) findBadOutputs() []Entry {
	tried := map[[2]string]bool{}
	for _, c := range r.calls {
		good := r.described[c.address()]
		id := [2]string{good.Work, good.First.Value}
		if !r.outputUsed[c.address()] || tried[id] {
			continue
		}
		tried[id] = true
		var results []Entry
		for _, peer := range r.peersOf(c) {
			if r.described[peer.address()].First.Value != good.First.Value {
				results = append(results, peer.decision(Revised, good.First.Value))
			}
		}
		if withAll := r.dryRunWithResults(results); withAll.getsFurther(r.current) {
			return lists.Filter(results, func(e Entry) bool {
				others := lists.Filter(results, func(o Entry) bool { return o.Scope != e.Scope || o.Key != e.Key })
				return withAll.getsFurther(r.dryRunWithResults(others))
			})
		}
	}
	return nil
}

// peersOf lists the runs of the same command on other machines, if the script has used their output.
func (r *reviewer) peersOf(c *pastCall) []*pastCall {
	d := r.described[c.address()]
	return lists.Filter(r.calls, func(peer *pastCall) bool {
		other := r.described[peer.address()]
		return r.outputUsed[peer.address()] && other.Work == d.Work && other.Machine != d.Machine
	})
}
