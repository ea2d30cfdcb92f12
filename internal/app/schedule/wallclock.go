package schedule

import "time"

// This package represents a wall-clock time as a time.Time in UTC, where every day has 24 hours.

const (
	oneDay = 24 * time.Hour
	// lastYear ends the search for the last repetition of a rule, and the clock changes of a calendar's own zones.
	lastYear = 2199
)

var endOfTime = time.Date(lastYear+1, 1, 1, 0, 0, 0, 0, time.UTC)

// wallClock is what a clock shows at t, as a time in UTC.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// firstInstant is the first moment at which a clock in loc shows wall or later.
func firstInstant(wall time.Time, loc *time.Location) time.Time {
	for from := wall.Add(-oneDay).In(loc); ; {
		at := from.Add(max(0, wall.Sub(wallClock(from))))
		_, change := from.ZoneBounds()
		if !change.After(from) || at.Before(change) {
			return at
		}
		from = change
	}
}

// instant is like firstInstant, but a time that a clock change skips has the offset from before it (RFC 5545, 3.3.5).
func instant(wall time.Time, loc *time.Location) time.Time {
	at := firstInstant(wall, loc)
	if wallClock(at).After(wall) {
		before := at.Add(-time.Second)
		return before.Add(wall.Sub(wallClock(before)))
	}
	return at
}

func midnight(wall time.Time) time.Time { return wall.Truncate(oneDay) }

func clock(hour, minute, second int) time.Duration {
	return time.Duration(hour*3600+minute*60+second) * time.Second
}

// daysBetween counts calendar days. A time.Duration ends at 292 years, and Apple dates birthdays in 1604.
func daysBetween(from, to time.Time) int {
	return int((midnight(to).Unix() - midnight(from).Unix()) / 86400)
}

func daysInMonth(day time.Time) int {
	return time.Date(day.Year(), day.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day()
}

func daysInYear(day time.Time) int {
	return time.Date(day.Year(), 12, 31, 0, 0, 0, 0, time.UTC).YearDay()
}

// ordinalDay is the nth such weekday of a month or year. A negative n counts from the end, and 0 is each of them.
type ordinalDay struct {
	n       int
	weekday time.Weekday
}

func (o ordinalDay) inMonth(day time.Time) bool {
	return day.Weekday() == o.weekday && o.at(day.Day(), daysInMonth(day))
}

func (o ordinalDay) inYear(day time.Time) bool {
	return day.Weekday() == o.weekday && o.at(day.YearDay(), daysInYear(day))
}

func (o ordinalDay) at(day, days int) bool {
	return o.n == 0 || o.n == (day-1)/7+1 || o.n == -((days-day)/7+1)
}
