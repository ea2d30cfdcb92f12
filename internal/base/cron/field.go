package cron

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// field is one position of a cron line or a calendar event.
type field struct {
	name     string
	min, max int
	names    []string // of the values from min on
	weekly   bool     // 7 is Sunday too, and a range may pass the end of the week
}

var (
	secondField   = field{name: "second", max: 59}
	minuteField   = field{name: "minute", max: 59}
	hourField     = field{name: "hour", max: 23}
	monthDayField = field{name: "day of month", min: 1, max: 31}
	yearField     = field{name: "year", min: 1970, max: 9999}
	monthField    = field{name: "month", min: 1, max: 12, names: strings.Fields(
		"january february march april may june july august september october november december")}
	weekDayField = field{name: "day of week", max: 7, weekly: true, names: strings.Fields(
		"sunday monday tuesday wednesday thursday friday saturday")}
)

func (f field) number(text string) (int, error) {
	if i := slices.IndexFunc(f.names, func(name string) bool { return text == name || text == name[:3] }); i >= 0 {
		return f.min + i, nil
	}
	n, err := strconv.Atoi(text)
	if err == nil && n >= f.min && n <= f.max {
		return n, nil
	}
	orName := ""
	if f.names != nil {
		orName = " or a name such as " + strings.ToUpper(f.names[0][:3])
	}
	return 0, fmt.Errorf("the %s must be a number from %d to %d%s, not %q", f.name, f.min, f.max, orName, text)
}

// values reads a list of numbers, ranges and stars, each with an optional step. The result is sorted.
func (f field) values(text string) (all []int, _ error) {
	for item := range strings.SplitSeq(text, ",") {
		span, stepText, stepped := strings.Cut(item, "/")
		step, err := strconv.ParseInt(stepText, 10, 16)
		if !stepped {
			step = 1
		} else if err != nil || step < 1 {
			return nil, fmt.Errorf("the step of the %s must be a number above 0, not %q", f.name, stepText)
		}
		first, last, err := f.span(span, stepped)
		if err != nil {
			return nil, err
		}
		for n := first; n <= last; n += int(step) {
			if f.weekly {
				all = append(all, n%7)
			} else {
				all = append(all, n)
			}
		}
	}
	return lists.SortedSet(all), nil
}

func (f field) span(text string, stepped bool) (first, last int, err error) {
	last = f.max
	if f.weekly {
		last = int(time.Saturday)
	}
	from, to, isRange := strings.Cut(strings.Replace(text, "..", "-", 1), "-")
	switch {
	case text == "*" || text == "?":
		return f.min, last, nil
	case stepped && text == "0" && f.min == 1, stepped && text == "7" && f.weekly:
		return 0, last, nil
	}
	if first, err = f.number(from); err != nil || (!isRange && stepped) {
		return first, last, err
	}
	if !isRange {
		return first, first, nil
	}
	if last, err = f.number(to); err != nil || first <= last {
		return first, last, err
	}
	if f.weekly {
		return first, last + 7, nil
	}
	split := fmt.Sprintf("%d-%d,%d-%d", first, f.max, f.min, last)
	if strings.Contains(text, "..") { // Proxmox VE accepts no dash.
		split = strings.ReplaceAll(split, "-", "..")
	}
	return 0, 0, fmt.Errorf("the range %q of the %s runs backwards; write %s", text, f.name, split)
}

func dayTests(list string, read func(item string) (dayTest, error)) (all []dayTest, _ error) {
	for item := range strings.SplitSeq(list, ",") {
		test, err := read(item)
		if err != nil {
			return nil, err
		}
		all = append(all, test)
	}
	return all, nil
}

// monthDayTest also reads L, the last day, and 15W or LW, the nearest day from Monday to Friday in the same month.
func monthDayTest(item string) (dayTest, error) {
	switch number, nearest := strings.CutSuffix(item, "w"); {
	case item == "l":
		return func(day time.Time) bool { return day.Day() == wallclock.DaysInMonth(day) }, nil
	case item == "lw":
		return func(day time.Time) bool { return isNearestWorkday(day, wallclock.DaysInMonth(day)) }, nil
	case nearest:
		n, err := monthDayField.number(number)
		return func(day time.Time) bool { return isNearestWorkday(day, n) }, err
	}
	days, err := monthDayField.values(item)
	return func(day time.Time) bool { return slices.Contains(days, day.Day()) }, err
}

func isNearestWorkday(day time.Time, n int) bool {
	last := wallclock.DaysInMonth(day)
	for _, candidate := range []int{n, n - 1, n + 1, n - 2, n + 2} {
		weekday := day.AddDate(0, 0, candidate-day.Day()).Weekday()
		if candidate >= 1 && max(n, candidate) <= last && weekday != time.Saturday && weekday != time.Sunday {
			return candidate == day.Day()
		}
	}
	return false
}

// weekDayTest also reads 6#2, the second Saturday, and 6L, the last one.
func weekDayTest(item string) (dayTest, error) {
	if name, nth, ok := strings.Cut(item, "#"); ok {
		n, err := field{name: "week after #", min: 1, max: 5}.number(nth)
		if err != nil {
			return nil, err
		}
		weekday, err := weekDayField.number(name)
		return wallclock.OrdinalDay{N: n, Weekday: time.Weekday(weekday % 7)}.InMonth, err
	}
	if name, ok := strings.CutSuffix(item, "l"); ok && name != "" {
		weekday, err := weekDayField.number(name)
		return wallclock.OrdinalDay{N: -1, Weekday: time.Weekday(weekday % 7)}.InMonth, err
	}
	days, err := weekDayField.values(item)
	return func(day time.Time) bool { return slices.Contains(days, int(day.Weekday())) }, err
}
