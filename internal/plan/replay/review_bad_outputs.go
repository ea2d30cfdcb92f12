package replay

import "github.com/pxrun/pxrun/internal/base/lists"

// A Lua script may run one command on several machines, and raise an error because of its output: say, "active" on two
// machines and "failed" on the third. The resume must retry the third command, but no exit status points to it.
//
// This file finds it by experiment. It takes each output in turn as the good one, substitutes it for the outputs of the
// other machines, and executes the script without changes (a dry run). The guess was right if the script gets further
// than in r.predictedResume, the dry run with the recorded outputs.

// borrowGoodOutputs returns a substitute for each output that the script has rejected, or nil if no guess helps.
func (r *reviewer) borrowGoodOutputs() []Entry {
	type candidate struct{ command, result string }
	tried := map[candidate]bool{}
	for _, c := range r.recordedCalls {
		d := r.describe(c)
		good := candidate{command: d.Label, result: d.FirstAnswer.Value}
		if !r.outputUsed[c.address()] || tried[good] {
			continue
		}
		tried[good] = true
		var substitutes []Entry
		for _, peer := range r.sameCommandElsewhere(c) {
			if r.describe(peer).FirstAnswer.Value != good.result {
				substitutes = append(substitutes, peer.withAnswer(good.result))
			}
		}
		if withAll := r.dryRunWithSubstitutes(substitutes); withAll.getsFurther(r.predictedResume) {
			return r.neededSubstitutes(substitutes, withAll)
		}
	}
	return nil
}

// neededSubstitutes returns the substitutes without which the script does not get as far as with all of them.
func (r *reviewer) neededSubstitutes(substitutes []Entry, withAll *dryRun) []Entry {
	return lists.Filter(substitutes, func(e Entry) bool {
		others := lists.Filter(substitutes, func(o Entry) bool { return o.address() != e.address() })
		return withAll.getsFurther(r.dryRunWithSubstitutes(others))
	})
}

// sameCommandElsewhere lists the runs of the same command on other machines, if the script has used their output.
func (r *reviewer) sameCommandElsewhere(c *pastCall) []*pastCall {
	d := r.describe(c)
	return lists.Filter(r.recordedCalls, func(peer *pastCall) bool {
		other := r.describe(peer)
		sameCommand := other.Label == d.Label
		return r.outputUsed[peer.address()] && sameCommand && other.Machine != d.Machine
	})
}
