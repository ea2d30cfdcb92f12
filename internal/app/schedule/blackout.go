package schedule

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// Blackout lists the periods in which a schedule starts no run.
type Blackout []Period

// Period is a span of time that may repeat.
type Period struct {
	Name     string
	From, To time.Time // of the first occurrence; To is excluded
	repeat   *series
}

// series has the repetitions of an event. Its times are on the wall clock of loc.
type series struct {
	loc                *time.Location
	length             length
	dates              []time.Time
	rules, exceptRules []*rule
	except             map[int64]bool // by Unix time
	// after and before limit a part of a series, if they are set; shift moves that part.
	after, before time.Time
	shift         time.Duration
}

func (s *series) excludes(wall time.Time) bool {
	ended := !s.before.IsZero() && !wall.Before(s.before)
	if s.except[wall.Unix()] || wall.Before(s.after) || ended {
		return true
	}
	return slices.ContainsFunc(s.exceptRules, func(r *rule) bool { return slices.Collect(r.between(wall, wall)) != nil })
}

// occurrencesNear yields the start and end of each occurrence that begins between from and to, in any order. It may
// also yield occurrences outside that range.
func (p Period) occurrencesNear(from, to time.Time) iter.Seq2[time.Time, time.Time] {
	return func(yield func(begins, ends time.Time) bool) {
		s := p.repeat
		if s == nil {
			yield(p.From, p.To)
			return
		}
		// No wall clock is more than a day from UTC.
		first := from.UTC().Add(-wallclock.Day).Add(-s.shift)
		last := to.UTC().Add(wallclock.Day).Add(-s.shift)
		sources := []iter.Seq[time.Time]{slices.Values(s.dates)}
		for _, r := range s.rules {
			sources = append(sources, r.between(first, last))
		}
		for _, source := range sources {
			for wall := range source {
				if wall.Before(first) || wall.After(last) || s.excludes(wall) {
					continue
				}
				if wall = wall.Add(s.shift); !yield(wallclock.Instant(wall, s.loc), s.length.after(wall, s.loc)) {
					return
				}
			}
		}
	}
}

// Covers names the period that t lies in.
func (b Blackout) Covers(t time.Time) (name string, ok bool) {
	name, ends := b.covering(t)
	return name, !ends.IsZero()
}

// covering gives the name and the end of an occurrence that contains t, or zero values.
func (b Blackout) covering(t time.Time) (string, time.Time) {
	for _, p := range b {
		from := t
		if s := p.repeat; s != nil {
			from = t.UTC().AddDate(0, 0, -s.length.days).Add(-s.length.exact)
		}
		for begins, ends := range p.occurrencesNear(from, t) {
			if !t.Before(begins) && t.Before(ends) {
				return p.Name, ends
			}
		}
	}
	return "", time.Time{}
}

// Next is when the first period after t begins; the zero time if none does within ten years.
func (b Blackout) Next(t time.Time) time.Time { return b.NextBefore(t, t.AddDate(10, 0, 0)) }

// NextBefore is when the first period between t and limit begins; the zero time if none does.
func (b Blackout) NextBefore(t, limit time.Time) (first time.Time) {
	for _, p := range b {
		for begins := range p.occurrencesNear(t, limit) {
			if begins.After(t) && begins.Before(limit) {
				first, limit = begins, begins
			}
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
		return Period{}, fmt.Errorf("%q ends before it starts", text)
	}
	return Period{Name: text, From: wallclock.FirstInstant(from, loc), To: wallclock.FirstInstant(to.AddDate(0, 0, 1), loc)}, nil
}
