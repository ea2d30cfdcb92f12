package cron

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// LongestGap estimates the longest time between two runs of a job of Proxmox VE, rounded up to a day, a week, five weeks, two months
// or a year. An invalid schedule counts as daily.
func LongestGap(schedule string) time.Duration {
	e, err := parseJobEvent(schedule)
	switch {
	case err != nil:
	case e.month != "*":
		return 366 * wallclock.Day
	case slices.Contains([]string{"29", "30", "31"}, e.day):
		return 62 * wallclock.Day
	case e.day != "*":
		return 35 * wallclock.Day
	case e.weekdays != nil && len(e.weekdays) < 7:
		return 7 * wallclock.Day
	}
	return wallclock.Day
}
