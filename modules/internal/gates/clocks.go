package gates

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// apartMost is how far the clocks of two nodes may be apart. The HA manager reports a drift from there on, and leases and locks of HA are
// judged by times that other nodes have written. Ceph bears less, and says so itself.
const apartMost = 2 * time.Second

// Span is what a node's clock said at the moment at which the gates were begun to be read, as near as that can be told: its answer is some
// time old when it arrives, and longer on a slow network or a busy node.
type Span struct{ From, To time.Time }

// spanOf is the span of a clock that said now between two moments, counted from when the reading began.
func spanOf(now time.Time, asked, answered time.Duration) Span {
	return Span{From: now.Add(-answered), To: now.Add(-asked)}
}

// ahead is by how much a clock is ahead of another at least; negative if it is behind, and 0 if that cannot be told.
func (s Span) ahead(of Span) time.Duration {
	switch {
	case s.From.After(of.To):
		return s.From.Sub(of.To)
	case s.To.Before(of.From):
		return s.To.Sub(of.From)
	}
	return 0
}

// clocks compares the clocks of all nodes that are there with the middle one.
func (f Facts) clocks(o Options) Verdict {
	const want, look = "the clocks of all nodes within 2s of each other", "date; chronyc tracking; chronyc sources, on these nodes"
	type clock struct {
		name string
		Span
	}
	var all []clock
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
		all = append(all, clock{nameOf(s), span})
	}
	if len(all) > 0 {
		sorted := slices.SortedStableFunc(slices.Values(all), func(a, b clock) int { return a.From.Compare(b.From) })
		middle := sorted[(len(sorted)-1)/2]
		for _, c := range all {
			ahead := c.ahead(middle.Span).Round(100 * time.Millisecond)
			if ahead.Abs() <= apartMost {
				continue
			}
			p := pve.TimeProblem(f.hostOf(c.name), ahead)
			if len(all) == 2 { // either may be the wrong one
				p.Causes = []checks.Problem{pve.TimeProblem(f.hostOf(middle.name), ahead)}
			}
			side := "ahead of"
			if ahead < 0 {
				side = "behind"
			}
			saw := fmt.Sprintf("the clock of %s is %s %s the clock of %s", c.name, humanize.Span(ahead.Abs()), side, middle.name)
			bad.add(p, saw).standing = true
		}
	}
	if len(bad) > 0 {
		return bad.closing(Clocks, want, look,
			"check that chrony runs and reaches its servers (see the time_sync module), then run chronyc makestep")
	}
	return open(Clocks, "the clocks are in sync", want)
}
