package schedule

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/emersion/go-ical"
	"github.com/sourcegraph/conc/panics"
	"github.com/teambition/rrule-go"
)

// trailingSpace is white space at the end of a line that is not continued. With it, "VEVENT " would be an unknown component, and skipped.
var trailingSpace = regexp.MustCompile(`\s*(?:\n(\S)|\z)`)

// ParseCalendar reads the events of an iCalendar file. Dates, and times without a zone, are in loc. An event that cannot be read
// is an error: skipping it would let a run start on a holiday.
func ParseCalendar(text []byte, loc *time.Location) (Blackout, error) {
	var all Blackout
	decoder := ical.NewDecoder(bytes.NewReader(trailingSpace.ReplaceAll(text, []byte("\n$1"))))
	for range max(1, bytes.Count(bytes.ToUpper(text), []byte("BEGIN:VCALENDAR"))) {
		var calendar *ical.Calendar
		var err error
		if panics.Try(func() { calendar, err = decoder.Decode() }) != nil { // the decoder panics on a line that ends inside a parameter
			err = errors.New("a line is cut off")
		}
		if err != nil {
			return nil, fmt.Errorf("it is not a complete iCalendar file in UTF-8: %w", err)
		}
		for _, e := range calendar.Events() {
			if strings.EqualFold(property(e, ical.PropStatus), string(ical.EventCancelled)) {
				continue
			}
			p, err := periodOf(e, loc)
			if err != nil {
				return nil, fmt.Errorf("event %q: %w", p.Name, err)
			}
			all = append(all, p)
		}
	}
	return all, nil
}

func property(e ical.Event, name string) string {
	if p := e.Props.Get(name); p != nil {
		return strings.ReplaceAll(p.Value, `\`, "")
	}
	return ""
}

func periodOf(e ical.Event, loc *time.Location) (p Period, err error) {
	p.Name = cmp.Or(property(e, ical.PropSummary), "calendar event")
	starts, startErr := timesOf(e, ical.PropDateTimeStart, loc)
	ends, endErr := timesOf(e, ical.PropDateTimeEnd, loc)
	if err := errors.Join(startErr, endErr); err != nil {
		return p, err
	}
	if len(starts) == 0 {
		return p, errors.New("it has no DTSTART")
	}
	p.From, loc = starts[0], starts[0].Location()
	if len(ends) > 0 {
		p.To = ends[0].In(loc)
	} else if length := e.Props.Get(ical.PropDuration); length != nil {
		d, err := length.Duration()
		if err != nil {
			return p, err
		}
		p.To = firstInstant(wallClock(p.From).Add(d), loc)
	}
	if !p.To.After(p.From) { // holiday feeds leave the end out, or repeat the start
		p.To = firstInstant(wallClock(p.From).Truncate(24*time.Hour).AddDate(0, 0, 1), loc)
	}
	p.repeat, err = repetitionOf(e, p.From)
	return p, err
}

// repetitionOf is nil for an event that happens once. The library's own function for this ignores RDATE and lists of dates.
func repetitionOf(e ical.Event, start time.Time) (*rrule.Set, error) {
	rule, ruleErr := e.Props.RecurrenceRule()
	extra, extraErr := timesOf(e, ical.PropRecurrenceDates, start.Location())
	except, exceptErr := timesOf(e, ical.PropExceptionDates, start.Location())
	if err := errors.Join(ruleErr, extraErr, exceptErr); err != nil || rule == nil && len(extra) == 0 {
		return nil, err
	}
	set := &rrule.Set{}
	set.SetRDates(append(extra, start))
	set.SetExDates(except)
	if rule == nil {
		return set, nil
	}
	if rule.Freq > rrule.DAILY {
		return nil, errors.New("it repeats more often than daily")
	}
	rule.Dtstart = start
	r, err := rrule.NewRRule(*rule)
	if err != nil {
		return nil, err
	}
	set.RRule(r)
	return set, nil
}

// timesOf reads all dates and times of a property.
func timesOf(e ical.Event, name string, loc *time.Location) ([]time.Time, error) {
	var all []time.Time
	for _, p := range e.Props[name] {
		for value := range strings.SplitSeq(p.Value, ",") {
			if day, err := time.Parse("20060102", value); err == nil {
				all = append(all, firstInstant(day, loc))
				continue
			}
			p.Value = value
			t, err := p.DateTime(loc)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			all = append(all, t)
		}
	}
	return all, nil
}
