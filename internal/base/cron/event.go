package cron

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/input"
)

var eventAliases = map[string]string{
	"minutely": "*:*", "hourly": "*:0", "daily": "0:0", "weekly": "mon", "monthly": "*-1", "quarterly": "1/3-1",
	"semiannually": "1,7-1", "semi-annually": "1,7-1", "yearly": "1-1", "annually": "1-1",
}

// event is a calendar event of Proxmox VE: [weekdays] [[year-]month-day] [[hour:]minute[:second]] [UTC].
type event struct {
	weekdays             []time.Weekday // nil for all
	year, month, day     string
	hour, minute, second string
	onlyMinute, utc      bool
}

var errWordOrder = errors.New("days come first, then a date, then a time of day")

// splitEvent assigns at least one word to the parts of an event. utc is the spelling of the last word that selects that zone.
func splitEvent(words []string, utc string) (e event, err error) {
	if n := len(words) - 1; n > 0 && words[n] == utc {
		e.utc, words = true, words[:n]
	}
	if alias, ok := eventAliases[strings.Join(words, " ")]; ok {
		words = []string{alias}
	}
	if first := strings.ToLower(words[0])[0]; first >= 'a' && first <= 'z' {
		if e.weekdays, err = input.Weekdays(words[0]); err != nil {
			return e, err
		}
		words = words[1:]
	}
	date, at := []string{"*", "*", "*"}, []string{"0", "0", "0"}
	if len(words) > 0 && strings.Contains(words[0], "-") && !strings.Contains(words[0], ":") {
		parts := strings.SplitN(words[0], "-", 3)
		copy(date[3-len(parts):], parts)
		words = words[1:]
	}
	switch {
	case len(words) > 1:
		return e, fmt.Errorf("%q is not a valid time of day; %w", strings.Join(words, " "), errWordOrder)
	case len(words) == 1 && strings.Contains(words[0], ":"):
		copy(at, strings.SplitN(words[0], ":", 3))
	case len(words) == 1:
		at[0], at[1], e.onlyMinute = "*", words[0], true
	}
	e.year, e.month, e.day = date[0], date[1], date[2]
	e.hour, e.minute, e.second = at[0], at[1], at[2]
	return e, nil
}

// readEvent reads an event in lower case for pxrun's own schedules, which also accept the spellings of cron.
func (c *Cron) readEvent(text string) error {
	e, err := splitEvent(input.Words(text), "utc")
	if errors.Is(err, errWordOrder) {
		return fmt.Errorf("%w. A cron line must have five fields (%s). To set a time zone, use the timezone argument", err, fiveFields)
	}
	if err != nil {
		return err
	}
	if e.onlyMinute && !strings.ContainsAny(e.minute, "*/") {
		c.warn(`a number without a colon is read as a minute, so the schedule runs every hour; write a time of day as "02:00"`)
	}
	c.utc = e.utc
	c.weekDays = []dayTest{func(day time.Time) bool { return e.weekdays == nil || slices.Contains(e.weekdays, day.Weekday()) }}
	return c.readFields(e.second, e.minute, e.hour, e.day, e.month, e.year)
}

// CheckJobEvent says why Proxmox VE would refuse a text as the schedule of a job.
func CheckJobEvent(text string) error {
	if _, err := parseJobEvent(text); err != nil {
		return fmt.Errorf("schedule %q: %w", text, err)
	}
	return nil
}

// lastJobYear is the highest year in the schedule of a job.
const lastJobYear = 2200

// parseJobEvent accepts only the spellings of Proxmox VE. Unlike pxrun's schedules, a job may name several seconds.
func parseJobEvent(text string) (event, error) {
	words := strings.Fields(text)
	if len(words) == 0 {
		return event{}, errors.New(`the schedule is empty: use a time such as "02:30", or days and a time such as "mon..fri 02:30"`)
	}
	e, err := splitEvent(words, "UTC")
	if err == nil && e.weekdays != nil {
		err = checkJobWeekdays(words[0])
	}
	year := yearField
	year.max = lastJobYear
	return e, cmp.Or(err, year.checkForJob(e.year), monthField.checkForJob(e.month), monthDayField.checkForJob(e.day),
		hourField.checkForJob(e.hour), minuteField.checkForJob(e.minute), secondField.checkForJob(e.second))
}

// checkJobWeekdays refuses a range with a dash, and a range that continues after Sunday.
func checkJobWeekdays(list string) error {
	for item := range strings.SplitSeq(list, ",") {
		days, _ := input.Weekdays(item) // splitEvent has checked the names
		if strings.Contains(item, "-") {
			return fmt.Errorf("write the range %q with two dots, as in mon..fri", item)
		}
		if i := slices.Index(days, time.Sunday); i >= 0 && i < len(days)-1 {
			return fmt.Errorf("the range %q ends before it starts; the week starts on Monday", item)
		}
	}
	return nil
}

// checkForJob refuses what only cron knows: names, signs, question marks, ranges with a dash, and steps beyond the range.
func (f field) checkForJob(list string) error {
	f.names = nil
	for item := range strings.SplitSeq(list, ",") {
		span, step, _ := strings.Cut(item, "/")
		if n, _ := strconv.Atoi(step); n > f.max {
			return fmt.Errorf("%q is not a valid repeat interval for the %s", item, f.name)
		}
		if strings.ContainsAny(item, "?+-") || (span == "0" && f.min > 0) {
			return fmt.Errorf("%q is not a valid %s: write a number from %d to %d, or a range with two dots", item, f.name, f.min, f.max)
		}
	}
	_, err := f.values(list)
	return err
}
