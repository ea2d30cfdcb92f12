package gates

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// clocks compares the clocks of all nodes that are there with the middle one.
func (f Facts) clocks(o Options) Verdict {
	const want, look = "the clocks of all nodes within 2s of each other", "date; chronyc tracking; chronyc sources, on these nodes"
	var all []pve.ClockReading
	var bad faults
	for _, s := range f.States {
		if s.Err != nil || slices.Contains(o.Away, s.Host) {
			continue // told by another gate, or proved when it is back
		}
		span, told := f.Spans[s.Host]
		if !told {
			bad.add(checks.Problem{}, nameOf(s)+": cannot read the clock")
			continue
		}
		all = append(all, span)
	}
	for _, skew := range pve.Skews(all) {
		ahead := skew.Ahead.Round(100 * time.Millisecond)
		if ahead.Abs() <= pve.MaxSkewDuringRun {
			continue
		}
		p := pve.TimeProblem(f.hostOf(skew.Node), ahead)
		if len(all) == 2 { // either may be the wrong one
			p.Causes = []checks.Problem{pve.TimeProblem(f.hostOf(skew.Reference), ahead)}
		}
		side := "ahead of"
		if ahead < 0 {
			side = "behind"
		}
		saw := fmt.Sprintf("the clock of %s is %s %s the clock of %s", skew.Node, humanize.Span(ahead.Abs()), side, skew.Reference)
		bad.add(p, saw).standing = true
	}
	if len(bad) > 0 {
		return bad.closing(Clocks, want, look,
			"check that chrony runs and reaches its servers (see the time_sync module), then run chronyc makestep")
	}
	return open(Clocks, "the clocks are in sync", want)
}
