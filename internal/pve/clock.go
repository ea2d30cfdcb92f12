package pve

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// The limits for clocks answer two questions: how far a clock is from NTP time, which chrony reports (Tracking), and how far the
// clocks of nodes are from each other, which pxrun measures (SkewFindings). Nodes with different time servers can pass the first and fail
// the second.
const (
	// MaxClockOffset limits the offset from NTP time. Ceph warns of its monitors' clocks from here on (mon_clock_drift_allowed).
	// status uses it, and it is the default of max_offset in time_sync and node_healthy.
	MaxClockOffset = 50 * time.Millisecond
	// MaxSkewAtStart is the default of preflight's max_time_offset, and a clock beyond it is reported as "+apart". It is below
	// MaxSkewDuringRun so that a run which may start is not stopped halfway by a little more drift.
	MaxSkewAtStart = time.Second
	// MaxSkewDuringRun stops a run before it takes a node down. From here on, HA reports a time drift for the timestamps of other
	// nodes (pve-ha-manager 5.2.0, API2/HA/Status.pm). Ceph tolerates less, and has its own check.
	MaxSkewDuringRun = 2 * time.Second
)

// ClockReading bounds a node's time at the moment when pxrun began to read all nodes. The bounds are wide if the answer was slow.
type ClockReading struct {
	Node     string // its name in the inventory
	From, To time.Time
}

// NewClockReading takes a node's answer, and when it was requested and received, counted from the beginning of the read.
func NewClockReading(node string, answer time.Time, asked, answered time.Duration) ClockReading {
	return ClockReading{Node: node, From: answer.Add(-answered), To: answer.Add(-asked)}
}

// SkewFindings has a finding for each clock that is further than the limit from the median one, so that a single wrong clock is
// not blamed on the others. Only the difference that the readings prove counts.
func SkewFindings(clocks []ClockReading, limit time.Duration) (found []Finding) {
	sorted := slices.SortedStableFunc(slices.Values(clocks), func(a, b ClockReading) int { return a.From.Compare(b.From) })
	for _, c := range clocks {
		median := sorted[(len(sorted)-1)/2]
		skew, side := c.From.Sub(median.To), "ahead of"
		if skew < 0 {
			skew, side = median.From.Sub(c.To), "behind"
		}
		if skew <= limit {
			continue
		}
		shown := skew.Round(max(limit/20, time.Millisecond)) // further digits differ in each reading
		f := Finding{
			Severity: Critical, Node: c.Node, Check: "time", Fault: TimeProblem(c.Node, skew),
			Saw:  fmt.Sprintf("the clock of %s is %s %s the clock of %s", c.Node, humanize.Span(shown), side, median.Node),
			Look: "date; chronyc tracking; chronyc sources, on these nodes", Remedy: clockRemedy,
		}
		if len(clocks) == 2 { // either may be the wrong one
			f.Fault.Causes = []checks.Problem{TimeProblem(median.Node, skew)}
		}
		found = append(found, f)
	}
	return found
}

const clockRemedy = "check that chrony runs and reaches its servers (see the time_sync module), then run chronyc makestep"

// ClockFindings has a finding if chrony says that the node's clock is not synchronised, or is further than the limit from NTP time.
func (s NodeState) ClockFindings(limit time.Duration) []Finding {
	t := s.Tracking
	if t == nil || t.Synced && t.Offset.Abs() <= limit {
		return nil
	}
	saw := "the clock is not synchronised"
	if t.Synced {
		saw = "the clock is off by " + humanize.Span(t.Offset.Round(time.Millisecond))
	}
	return []Finding{{
		Severity: Warning, Node: s.Host, Check: "time", Fault: TimeProblem(s.Host, t.Offset),
		Saw: saw, Look: "chronyc tracking", Remedy: clockRemedy,
	}}
}

// ParseUnixTime reads the output of date +%s or date +%s.%N. If only the fraction is invalid, the whole seconds come with the error.
func ParseUnixTime(text string) (time.Time, error) {
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return time.Time{}, err
	}
	nanos, err := strconv.ParseUint((fraction + "000000000")[:9], 10, 64)
	return time.Unix(seconds, int64(nanos)), err
}
