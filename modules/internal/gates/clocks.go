package gates

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// clocks compares the clocks of all nodes that are there with the middle one.
func (f Facts) clocks(o Options) Verdict {
	var all []pve.ClockReading
	var bad faults
	for _, s := range f.States {
		if s.Err != nil || slices.Contains(o.Away, s.Host) {
			continue // told by another gate, or proved when it is back
		}
		if s.Time.IsZero() {
			bad.add(checks.Problem{}, s.Name()+": cannot read the clock")
			continue
		}
		all = append(all, s.Clock)
	}
	for _, apart := range faultsOf(pve.SkewFindings(all, pve.MaxSkewDuringRun)) {
		apart.standing = true
		bad = append(bad, apart)
	}
	return bad.verdict(Clocks, "the clocks are in sync", "the clocks of all nodes within 2s of each other", "date", "")
}
