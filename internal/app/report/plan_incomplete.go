package report

import "fmt"

// shortGaps is how many of a script's lines are named without -v.
const shortGaps = 5

// incomplete says from where a script may go another way than its plan.
func (v *planView) incomplete() {
	gaps := v.plan.Incomplete
	if len(gaps) == 0 {
		return
	}
	v.hanging("", caution, fmt.Sprintf("This plan is incomplete from %s. From there on, the run may make other changes.", Clean(gaps[0].Place())))
	for i, gap := range gaps {
		if i == shortGaps && !v.Whole {
			v.line("  and %s; -v shows all", Count(len(gaps)-i, "more line"))
			return
		}
		v.hanging("  ", plain, Clean(gap.Place()+" "+gap.Why+"."))
	}
}
