package schedule

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/wallclock"
)

type calendarReader struct {
	loc         *time.Location        // of dates, and of times without a zone
	definitions map[string]*component // VTIMEZONE, by its TZID in lower case
	zones       map[string]*time.Location
	work        int
}

// ParseCalendar reads the events of an iCalendar file (RFC 5545). Dates, and times without a zone, are in loc. An event that
// cannot be read is an error: skipping it would let a run start on a holiday.
func ParseCalendar(raw []byte, loc *time.Location) (all Blackout, _ error) {
	components, err := parseComponents(raw)
	if err != nil {
		return nil, err
	}
	c := &calendarReader{loc: loc, definitions: map[string]*component{}, zones: map[string]*time.Location{}}
	var events []*component
	for _, part := range components {
		if part.name == "VEVENT" {
			events = append(events, part)
		} else if part.name == "VTIMEZONE" {
			c.definitions[strings.ToLower(strings.Trim(part.text("TZID"), `"`))] = part
		}
	}
	events = latestRevisions(events)
	changed := map[string][]*component{} // repetitions that were moved or cancelled, by UID
	for _, e := range events {
		if uid := e.text("UID"); uid != "" && isModifiedOccurrence(e) {
			changed[uid] = append(changed[uid], e)
		}
	}
	for _, e := range events {
		if cancelled(e) {
			continue
		}
		periods, err := c.readPeriods(e, changed[e.text("UID")])
		if err != nil {
			return nil, fmt.Errorf("event %q in line %d: %w", summary(e), e.line, err)
		}
		all = append(all, periods...)
	}
	return all, nil
}

func summary(e *component) string            { return cmp.Or(e.text("SUMMARY"), "calendar event") }
func cancelled(e *component) bool            { return strings.EqualFold(e.text("STATUS"), "CANCELLED") }
func isModifiedOccurrence(e *component) bool { return e.text("RECURRENCE-ID") != "" }

// latestRevisions drops the events that the file also has with a higher SEQUENCE.
func latestRevisions(events []*component) []*component {
	key := func(e *component) [2]string { return [2]string{e.text("UID"), e.text("RECURRENCE-ID")} }
	sequence := func(e *component) int { n, _ := strconv.Atoi(e.text("SEQUENCE")); return n } // 0 if it has none
	latest := map[[2]string]int{}
	for _, e := range events {
		latest[key(e)] = max(latest[key(e)], sequence(e))
	}
	return slices.DeleteFunc(events, func(e *component) bool { return e.text("UID") != "" && max(0, sequence(e)) < latest[key(e)] })
}

// maxRepeated is the longest event that may repeat, in days.
const maxRepeated = 3660

func (c *calendarReader) readPeriods(e *component, changes []*component) ([]Period, error) {
	start, lasts, err := c.readSpan(e)
	if err != nil {
		return nil, err
	}
	p := Period{Name: summary(e), From: start.instant(), To: lasts.after(start.wall, start.loc)}
	single := changes == nil && slices.Concat(e.all("RRULE"), e.all("RDATE"), e.all("EXDATE")) == nil
	if isModifiedOccurrence(e) || single {
		return []Period{p}, nil
	}
	p.repeat = &series{loc: start.loc, length: lasts, dates: []time.Time{start.wall}, except: map[int64]bool{}}
	extra, err := c.readRepetitions(e, start, p.repeat)
	if err != nil {
		return nil, err
	}
	if p.repeat.rules != nil && wallclock.DaysBetween(p.From, p.To) > maxRepeated {
		return nil, errors.New("each occurrence lasts more than ten years. To set the last date of a repeating event, use UNTIL, not DTEND")
	}
	all, err := c.applyChanges(p, start, changes)
	return append(all, extra...), err
}

// readSpan reads when an event begins, and how long it lasts.
func (c *calendarReader) readSpan(e *component) (start calendarTime, l length, err error) {
	if start, err = c.readSingleTime(e, "DTSTART", calendarTime{loc: c.loc}); err != nil {
		return start, l, err
	}
	if e.text("DTEND") != "" {
		var end calendarTime
		if end, err = c.readSingleTime(e, "DTEND", calendarTime{loc: start.loc}); err == nil {
			l, err = lengthUntil(start, end)
		}
	} else if text := e.text("DURATION"); text != "" {
		l, err = parseLength(text)
	}
	if l == (length{}) { // holiday feeds leave the end out, or repeat the start: it lasts until midnight
		l = length{days: 1, exact: wallclock.Midnight(start.wall).Sub(start.wall)}
	}
	return start, l, err
}

func lengthUntil(start, end calendarTime) (length, error) {
	from, to := start.instant(), end.instant()
	switch days := wallclock.DaysBetween(start.wall, end.wall); {
	case end.date && days == 0:
		return length{}, nil
	case to.Before(from):
		return length{}, fmt.Errorf("the end (DTEND %s) is before the start (DTSTART %s)",
			end.wall.Format(time.DateTime), start.wall.Format(time.DateTime))
	case start.date && end.date, days > maxRepeated:
		return length{days, end.wall.Sub(start.wall.AddDate(0, 0, days))}, nil
	}
	return length{exact: to.Sub(from)}, nil
}

func (c *calendarReader) readSingleTime(e *component, name string, series calendarTime) (calendarTime, error) {
	all := e.all(name)
	if all == nil {
		return calendarTime{}, fmt.Errorf("%s is missing", name)
	}
	if slices.ContainsFunc(all, func(p property) bool { return p.value != all[0].value }) {
		return calendarTime{}, fmt.Errorf("%s is specified more than once", name)
	}
	return c.readTime(all[0], all[0].value, series)
}

// readTime parses one value of a property. A value without a time zone gets the zone of the series. A series of whole
// days needs no zone.
func (c *calendarReader) readTime(p property, value string, series calendarTime) (calendarTime, error) {
	m, err := parseCalendarTime(value, series.loc)
	if id := p.parameters["TZID"]; err == nil && id != "" && !m.date && !m.utc && (!series.date || p.name == "RDATE") {
		m.loc, err = c.zone(id)
	}
	if err != nil {
		return m, fmt.Errorf("%s: %w", p.name, err)
	}
	return m, nil
}

// readRepetitions adds an event's rules, dates and exceptions to s. It returns the occurrences that have their own
// length.
func (c *calendarReader) readRepetitions(e *component, start calendarTime, s *series) (extra []Period, _ error) {
	for _, p := range slices.Concat(e.all("RRULE"), e.all("EXRULE")) {
		r, err := c.rule(p, start)
		if err != nil {
			return nil, err
		}
		if p.name == "RRULE" {
			s.rules = append(s.rules, r)
		} else {
			s.exceptRules = append(s.exceptRules, r)
		}
	}
	for _, p := range slices.Concat(e.all("EXDATE"), e.all("RDATE")) {
		for value := range strings.FieldsFuncSeq(p.value, func(r rune) bool { return r == ',' }) {
			value, end, isPeriod := strings.Cut(value, "/")
			m, err := c.readTime(p, value, start)
			switch {
			case err != nil:
				return nil, err
			case p.name == "EXDATE":
				s.except[m.wallTimeIn(start).Unix()] = true
			case !isPeriod:
				s.dates = append(s.dates, m.wallTimeIn(start))
			case !s.except[m.wallTimeIn(start).Unix()]:
				l, err := periodLength(m, end)
				if err != nil {
					return nil, fmt.Errorf("RDATE: %w", err)
				}
				extra = append(extra, Period{Name: summary(e), From: m.instant(), To: l.after(m.wall, m.loc)})
			}
		}
	}
	return extra, nil
}

func periodLength(start calendarTime, text string) (length, error) {
	if strings.ContainsAny(text, "Pp") {
		return parseLength(text)
	}
	end, err := parseCalendarTime(text, start.loc)
	if err != nil {
		return length{}, err
	}
	return lengthUntil(start, end)
}

// applyChanges takes the changed repetitions out of a series; they are events of their own. A change that also applies to
// all later repetitions splits the series.
func (c *calendarReader) applyChanges(p Period, start calendarTime, changes []*component) ([]Period, error) {
	type split struct {
		at time.Time
		by *component
	}
	var splits []split
	for _, e := range changes {
		id, err := c.readSingleTime(e, "RECURRENCE-ID", start)
		if err != nil {
			return nil, fmt.Errorf("modified occurrence in line %d: %w", e.line, err)
		}
		p.repeat.except[id.wallTimeIn(start).Unix()] = true
		if strings.EqualFold(e.all("RECURRENCE-ID")[0].parameters["RANGE"], "THISANDFUTURE") {
			splits = append(splits, split{id.wallTimeIn(start), e})
		}
	}
	slices.SortFunc(splits, func(a, b split) int { return a.at.Compare(b.at) })
	all, whole, previous := []Period{p}, *p.repeat, p.repeat
	for _, s := range splits {
		rest := whole
		previous.before, rest.after, previous = s.at, s.at, &rest
		if cancelled(s.by) {
			continue
		}
		moved, l, err := c.readSpan(s.by)
		if err != nil {
			return nil, fmt.Errorf("modified occurrence in line %d: %w", s.by.line, err)
		}
		rest.shift, rest.length = moved.wallTimeIn(start).Sub(s.at), l
		all = append(all, Period{Name: summary(s.by), From: moved.instant(), To: l.after(moved.wall, moved.loc), repeat: &rest})
	}
	return all, nil
}
