// Package wallclock represents a wall-clock time as a time.Time in UTC, where every day has 24 hours.
package wallclock

import "time"

const (
	// Day is the length of each day.
	Day = 24 * time.Hour
	// lastYear ends the search for the last repetition of a rule, and the clock changes of a calendar's own zones.
	lastYear = 2199
)

// End is later than any time that is searched for.
var End = time.Date(lastYear+1, 1, 1, 0, 0, 0, 0, time.UTC)

// Of is what a clock shows at t, as a time in UTC.
func Of(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// FirstInstant is the first moment at which a clock in loc shows wall or later.
func FirstInstant(wall time.Time, loc *time.Location) time.Time {
	for from := wall.Add(-Day).In(loc); ; {
		at := from.Add(max(0, wall.Sub(Of(from))))
		_, change := from.ZoneBounds()
		if !change.After(from) || at.Before(change) {
			return at
		}
		from = change
	}
}

// Instant is like FirstInstant, but a time that a clock change skips has the offset from before it (RFC 5545, 3.3.5).
func Instant(wall time.Time, loc *time.Location) time.Time {
	at := FirstInstant(wall, loc)
	if Of(at).After(wall) {
		before := at.Add(-time.Second)
		return before.Add(wall.Sub(Of(before)))
	}
	return at
}

// Midnight is the start of a day.
func Midnight(wall time.Time) time.Time { return wall.Truncate(Day) }

// Clock is the time since midnight.
func Clock(hour, minute, second int) time.Duration {
	return time.Duration(hour*3600+minute*60+second) * time.Second
}

// DaysBetween counts calendar days. A time.Duration ends at 292 years, and Apple dates birthdays in 1604.
func DaysBetween(from, to time.Time) int {
	return int((Midnight(to).Unix() - Midnight(from).Unix()) / 86400)
}

// DaysInMonth is the length of a day's month.
func DaysInMonth(day time.Time) int {
	return time.Date(day.Year(), day.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day()
}

// DaysInYear is the length of a day's year.
func DaysInYear(day time.Time) int {
	return time.Date(day.Year(), 12, 31, 0, 0, 0, 0, time.UTC).YearDay()
}

// OrdinalDay is the nth such weekday of a month or year. A negative N counts from the end, and 0 is each of them.
type OrdinalDay struct {
	N       int
	Weekday time.Weekday
}

// InMonth reports whether a day is that day of its month.
func (o OrdinalDay) InMonth(day time.Time) bool {
	return day.Weekday() == o.Weekday && o.at(day.Day(), DaysInMonth(day))
}

// InYear reports whether a day is that day of its year.
func (o OrdinalDay) InYear(day time.Time) bool {
	return day.Weekday() == o.Weekday && o.at(day.YearDay(), DaysInYear(day))
}

func (o OrdinalDay) at(day, days int) bool {
	return o.N == 0 || o.N == (day-1)/7+1 || o.N == -((days-day)/7+1)
}

// Later returns the later of two times, or a if they are the same instant.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
