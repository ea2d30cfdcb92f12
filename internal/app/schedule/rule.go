package schedule

import (
	"iter"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// rule is a recurrence rule (RFC 5545, 3.3.10) on the wall clock. It is evaluated only for the days that are asked for,
// so neither an early start nor a rule that matches nothing costs time.
type rule struct {
	start, until time.Time // until is included
	frequency    string
	interval     int
	weekStart    time.Weekday
	weekdays     []wallclock.OrdinalDay
	times        []time.Duration // of the day, sorted

	months, weeks, yearDays, monthDays, positions []int
}

// between yields the repetitions from one time to another, both included, in order.
func (r *rule) between(from, to time.Time) iter.Seq[time.Time] {
	if from.Before(r.start) {
		from = r.start
	}
	if to.After(r.until) {
		to = r.until
	}
	return func(yield func(time.Time) bool) {
		step := r.interval
		if r.frequency == "HOURLY" {
			step = 1
		}
		for n := r.periodOf(from) / step * step; !from.After(to); n += step {
			first := r.period(n)
			if first.After(to) {
				return
			}
			for _, at := range r.within(first, r.period(n+1), from, to) {
				if !at.Before(from) && !at.After(to) && !yield(at) {
					return
				}
			}
		}
	}
}

// period is the first day of the nth year, month, week or day; that of start is number 0.
func (r *rule) period(n int) time.Time {
	switch r.frequency {
	case "YEARLY":
		return time.Date(r.start.Year()+n, 1, 1, 0, 0, 0, 0, time.UTC)
	case "MONTHLY":
		return time.Date(r.start.Year(), r.start.Month()+time.Month(n), 1, 0, 0, 0, 0, time.UTC)
	case "WEEKLY":
		return r.weekOf(r.start).AddDate(0, 0, 7*n)
	}
	return wallclock.Midnight(r.start).AddDate(0, 0, n)
}

func (r *rule) periodOf(t time.Time) int {
	switch years := t.Year() - r.start.Year(); r.frequency {
	case "YEARLY":
		return years
	case "MONTHLY":
		return 12*years + int(t.Month()-r.start.Month())
	case "WEEKLY":
		return wallclock.DaysBetween(r.weekOf(r.start), t) / 7
	}
	return wallclock.DaysBetween(r.start, t)
}

// weekOf is the first day of the week.
func (r *rule) weekOf(t time.Time) time.Time {
	return wallclock.Midnight(t).AddDate(0, 0, -int(t.Weekday()-r.weekStart+7)%7)
}

// within lists repetitions of the period from first to end: at least those between from and to.
func (r *rule) within(first, end, from, to time.Time) (all []time.Time) {
	var days []time.Time
	for day := first; day.Before(end); day = day.Add(wallclock.Day) {
		inRange := !day.After(to) && day.Add(wallclock.Day).After(from)
		needed := r.positions != nil || inRange
		if needed && r.matches(day) {
			days = append(days, day)
		}
	}
	if r.positions != nil {
		return r.atPositions(days)
	}
	for _, day := range days {
		for _, t := range r.times {
			if r.frequency != "HOURLY" || (24*wallclock.DaysBetween(r.start, day)+int(t.Hours())-r.start.Hour())%r.interval == 0 {
				all = append(all, day.Add(t))
			}
		}
	}
	return all
}

// atPositions applies BYSETPOS to the days of a period.
func (r *rule) atPositions(days []time.Time) (all []time.Time) {
	count := len(days) * len(r.times)
	for _, n := range r.positions {
		if n < 0 {
			n += count + 1
		}
		if n >= 1 && n <= count {
			all = append(all, days[(n-1)/len(r.times)].Add(r.times[(n-1)%len(r.times)]))
		}
	}
	slices.SortFunc(all, time.Time.Compare)
	return slices.CompactFunc(all, time.Time.Equal)
}

func (r *rule) matches(day time.Time) bool {
	if !selects(r.months, int(day.Month()), 12) ||
		(r.monthDays != nil && !selects(r.monthDays, day.Day(), wallclock.DaysInMonth(day))) ||
		(r.yearDays != nil && !selects(r.yearDays, day.YearDay(), wallclock.DaysInYear(day))) {
		return false
	}
	if r.weeks != nil {
		middle := r.weekOf(day).AddDate(0, 0, 3) // a week belongs to the year that has four of its days
		week := (middle.YearDay()-1)/7 + 1
		if !selects(r.weeks, week, week+(wallclock.DaysInYear(middle)-middle.YearDay())/7) {
			return false
		}
	}
	return r.weekdays == nil || slices.ContainsFunc(r.weekdays, func(o wallclock.OrdinalDay) bool {
		if r.frequency == "YEARLY" && r.months == nil {
			return o.InYear(day)
		}
		return o.InMonth(day)
	})
}

// selects reports whether list includes position n of count items. Negative entries count from the end. A nil list
// includes all positions.
func selects(list []int, n, count int) bool {
	return list == nil || slices.Contains(list, n) || slices.Contains(list, n-count-1)
}
