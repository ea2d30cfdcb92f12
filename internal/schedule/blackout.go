package schedule

import (
	"fmt"
	"strings"
	"time"

	"github.com/teambition/rrule-go"
)

// Blackout is the times in which nothing starts.
type Blackout []Period

// Period is a span of time that may repeat.
type Period struct {
	Name     string
	From, To time.Time // of the first occurrence; To is excluded
	repeat   *rrule.Set
}

// Covers names the period that t lies in.
func (b Blackout) Covers(t time.Time) (name string, ok bool) {
	for _, p := range b {
		from, to := p.From, p.To
		if p.repeat != nil {
			if from = p.repeat.Before(t, true); from.IsZero() {
				continue
			}
			to = firstInstant(wallClock(from).Add(wallClock(p.To).Sub(wallClock(p.From))), from.Location())
		}
		if !t.Before(from) && t.Before(to) {
			return p.Name, true
		}
	}
	return "", false
}

// Next is when the first period after t begins; the zero time if none does.
func (b Blackout) Next(t time.Time) (first time.Time) {
	for _, p := range b {
		from := p.From
		if p.repeat != nil {
			from = p.repeat.After(t, false)
		}
		if from.After(t) && (first.IsZero() || from.Before(first)) {
			first = from
		}
	}
	return first
}

// ParseDates reads a day, "2026-12-24", or a range that includes both ends, "2026-12-20..2027-01-06".
func ParseDates(text string, loc *time.Location) (Period, error) {
	first, last, isRange := strings.Cut(text, "..")
	if !isRange {
		last = first
	}
	from, fromErr := time.Parse(time.DateOnly, strings.TrimSpace(first))
	to, toErr := time.Parse(time.DateOnly, strings.TrimSpace(last))
	switch {
	case fromErr != nil || toErr != nil:
		return Period{}, fmt.Errorf(`%q is not a date such as "2026-12-24" or a range such as "2026-12-20..2027-01-06"`, text)
	case to.Before(from):
		return Period{}, fmt.Errorf("%q ends before it begins", text)
	}
	return Period{Name: text, From: firstInstant(from, loc), To: firstInstant(to.AddDate(0, 0, 1), loc)}, nil
}
