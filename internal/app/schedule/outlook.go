package schedule

import (
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
)

const (
	wordsLayout = "Monday, 2 January 2006 at 15:04 MST"
	// maxSkipped is how many scheduled runs in blackouts Outlook counts.
	maxSkipped = 1000
)

// Outlook returns the next due time outside blackouts, or the zero time, and a phrase to print after the schedule's
// name. The phrase also names the following run, which reveals a schedule that runs more often than intended.
func (s Schedule) Outlook(now time.Time) (due time.Time, words string) {
	if !s.Enabled {
		return due, "is disabled"
	}
	due, skipped := s.nextOutsideBlackouts(now)
	switch {
	case due.IsZero() && skipped > 0:
		return due, "has no upcoming run: blackouts skip " + humanize.Count(skipped, "scheduled run")
	case due.IsZero():
		return due, "has no upcoming run: all its dates have passed"
	}
	words = "runs next on " + due.Format(wordsLayout)
	if then, _ := s.nextOutsideBlackouts(due); !then.IsZero() {
		words += ", then on " + then.Format(wordsLayout)
	}
	if skipped > 0 {
		words += fmt.Sprintf("; earlier runs skipped by blackouts: %d", skipped)
	}
	if skipped == maxSkipped {
		words += " or more"
	}
	return due, words
}

func (s Schedule) nextOutsideBlackouts(t time.Time) (due time.Time, skipped int) {
	for due = s.Next(t); !due.IsZero() && skipped < maxSkipped; due = s.Next(due) {
		if _, covered := s.Blackout.Covers(due); !covered {
			return due, skipped
		}
		skipped++
	}
	// A frequent schedule reaches maxSkipped within an ordinary freeze, so continue with whole blackouts.
	for i := 0; i < maxSkipped && !due.IsZero() && due.Before(t.AddDate(1, 0, 0)); i++ {
		_, ends := s.Blackout.covering(due)
		if ends.IsZero() {
			return due, skipped
		}
		due = s.Next(ends.Add(-time.Second))
	}
	return time.Time{}, skipped
}
