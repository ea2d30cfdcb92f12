// Package cron reads cron lines and calendar events, and finds their due times.
package cron

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// Cron is a set of times on the wall clock: a line as in crontab(5), or a calendar event as in Proxmox VE.
type Cron struct {
	// Warnings say where the text may not mean what its author thinks.
	Warnings []string

	second                 int
	minutes, hours, months []int // sorted
	years                  []int // nil for all
	monthDays, weekDays    []dayTest
	eitherDay              bool // a day needs to match only one of monthDays and weekDays
	utc                    bool
}

type dayTest func(day time.Time) bool

var cronAliases = map[string]string{
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
	"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *", "@always": "* * * * *",
	"@5minutes": "*/5 * * * *", "@10minutes": "*/10 * * * *", "@15minutes": "*/15 * * * *", "@30minutes": "*/30 * * * *",
}

const fiveFields = "minute, hour, day of month, month, day of week"

// Parse reads a cron line or a calendar event. The result does not depend on today's date.
func Parse(text string) (Cron, error) {
	c, err := ParseSyntax(text)
	if err == nil && c.next(time.Date(yearField.min, 1, 1, 0, 0, -1, 0, time.UTC)).IsZero() {
		err = errors.New("the schedule would never run, because no date matches")
	}
	return c, err
}

// ParseSyntax is Parse without the search for a date that matches.
func ParseSyntax(text string) (c Cron, err error) {
	text = strings.ToLower(strings.TrimSpace(text))
	if line, ok := cronAliases[text]; ok {
		text = line
	}
	switch fields := strings.Fields(text); {
	case text == "":
		err = errors.New("the expression is empty")
	case text[0] == '@':
		err = errors.New("the supported shortcuts are @hourly, @daily, @midnight, @weekly, @monthly and @yearly")
	case strings.Contains(text, "tz="):
		err = errors.New("set the time zone with the timezone argument")
	case len(fields) < 4 || strings.Contains(text, ":") || (text[0] >= 'a' && text[0] <= 'z'):
		err = c.readEvent(text)
	default:
		err = c.readLine(fields)
	}
	return c, err
}

func (c *Cron) readLine(fields []string) error {
	second, year, n := "0", "*", len(fields)
	if n == 7 || (n == 6 && hasYear(fields[5])) {
		fields, year = fields[:n-1], fields[n-1]
	}
	quartz := n == 7 && (fields[3] == "?" || fields[5] == "?")
	switch {
	case len(fields) == 6 && (startsWithSecond(fields) || quartz):
		second, fields = fields[0], fields[1:]
		c.warn("the first field is read as seconds, and %q is read as %s; omit the seconds field",
			strings.ToUpper(strings.Join(fields, " ")), fiveFields)
	case len(fields) != 5:
		return fmt.Errorf("a cron line must have five fields (%s), not %d", fiveFields, n)
	}
	monthDay, weekDay := fields[2], fields[4]
	if err := c.readFields(second, fields[0], fields[1], monthDay, fields[3], year); err != nil {
		return err
	}
	c.eitherDay = !strings.ContainsAny(monthDay[:1], "*?") && !strings.ContainsAny(weekDay[:1], "*?")
	if days, _ := monthDayField.values(monthDay); c.eitherDay && len(days) == 7 && days[6]-days[0] == 6 {
		c.warn(`the schedule runs on days %s and also on every %s; for the first Sunday of a month, use "SUN#1" with * as the day of month`,
			monthDay, strings.ToUpper(weekDay))
	}
	var err error
	c.weekDays, err = dayTests(weekDay, weekDayTest)
	return err
}

func hasYear(text string) bool {
	return len(text) >= 4 && strings.Trim(text[:4], "0123456789") == ""
}

// startsWithSecond reports whether six fields are in the format of Spring or Quartz. They could also be an AWS line,
// or have one star too many. Reading the first field of those as seconds would start a run every hour.
func startsWithSecond(fields []string) bool {
	_, notSecond := secondField.number(fields[0])
	_, notHour := hourField.values(fields[1])
	everyHour := strings.ContainsAny(fields[2][:1], "*?")
	quarters := slices.Contains([]string{"15", "20", "30"}, strings.TrimLeft(fields[1], "*0/")) && strings.Contains(fields[1], "/")
	return notSecond == nil && fields[4] != "?" && (!everyHour || notHour != nil || quarters)
}

// readFields reads what cron lines and calendar events have in common.
func (c *Cron) readFields(second, minute, hour, monthDay, month, year string) (err error) {
	if c.second, err = secondField.number(second); err != nil {
		return fmt.Errorf("%w; a schedule runs at most once a minute", err)
	}
	for _, part := range []struct {
		field
		text string
		into *[]int
	}{{minuteField, minute, &c.minutes}, {hourField, hour, &c.hours}, {monthField, month, &c.months}} {
		if *part.into, err = part.values(part.text); err != nil {
			return err
		}
		_, step, _ := strings.Cut(part.text, "/")
		if n, _ := strconv.Atoi(step); n > part.max-part.min+1 {
			c.warn("the step %d is larger than the range of the %s, so only the first value is used", n, part.name)
		}
	}
	if year != "*" && year != "?" {
		if c.years, err = yearField.values(year); err != nil {
			return err
		}
	}
	c.monthDays, err = dayTests(monthDay, monthDayTest)
	return err
}

func (c *Cron) warn(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

// Next returns the first due time after t, in the zone of t, or the zero time. A time that a clock change repeats is
// due only once, at its first occurrence, and a skipped time is due at the change.
func (c *Cron) Next(t time.Time) time.Time {
	loc := t.Location()
	if c.utc {
		loc = time.UTC
	}
	for wall := c.next(wallclock.Of(t.In(loc))); !wall.IsZero(); wall = c.next(wall) {
		if due := wallclock.FirstInstant(wall, loc); due.After(t) {
			return due.In(t.Location())
		}
	}
	return time.Time{}
}

// longestGap is the most years between two days of one kind, such as Sundays that are a 29 February.
const longestGap = 40

// next is the first time after wall; the zero time if there is none.
func (c *Cron) next(wall time.Time) time.Time {
	endYear := wall.Year() + longestGap
	if c.years != nil {
		endYear = slices.Max(c.years)
	}
	for day := wallclock.Midnight(wall); day.Year() <= endYear; day = day.Add(wallclock.Day) {
		if !c.firesOn(day) {
			continue
		}
		for _, hour := range c.hours {
			for _, minute := range c.minutes {
				if at := day.Add(wallclock.Clock(hour, minute, c.second)); at.After(wall) {
					return at
				}
			}
		}
	}
	return time.Time{}
}

func (c *Cron) firesOn(day time.Time) bool {
	_, inYears := slices.BinarySearch(c.years, day.Year())
	if (c.years != nil && !inYears) || !slices.Contains(c.months, int(day.Month())) {
		return false
	}
	passes := func(test dayTest) bool { return test(day) }
	inMonth, inWeek := slices.ContainsFunc(c.monthDays, passes), slices.ContainsFunc(c.weekDays, passes)
	if c.eitherDay {
		return inMonth || inWeek
	}
	return inMonth && inWeek
}
