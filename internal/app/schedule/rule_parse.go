package schedule

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wallclock"
)

const (
	maxPerDay = 288
	// maxWork bounds the days and repetitions that are counted through while one calendar is read.
	maxWork = 5_000_000
)

var (
	ruleWeekdays = []string{"SU", "MO", "TU", "WE", "TH", "FR", "SA"}
	// ignoredParts have no effect on a rule. Some programs write COUNT=0 or COUNT=-1 for "no limit".
	ignoredParts = []string{"", "RSCALE=GREGORIAN", "SKIP=OMIT", "COUNT=-1", "COUNT=0"}
	errTooMuch   = errors.New("the calendar has too many repetitions to count; use UNTIL instead of COUNT, or export fewer events")
)

// ruleParts holds the parts of a rule that have not been read yet, and the first error.
type ruleParts struct {
	left map[string]string
	err  error
}

func (p *ruleParts) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(format, args...)
	}
}

func (p *ruleParts) take(name string) string {
	value := p.left[name]
	delete(p.left, name)
	return value
}

// numbers reads a list. Where it may count from the end, 0 is not allowed.
func (p *ruleParts) numbers(name string, low, high int) (all []int) {
	for item := range strings.FieldsFuncSeq(p.take(name), func(r rune) bool { return r == ',' }) {
		n, err := strconv.Atoi(item)
		if err != nil || n < low || n > high || (n == 0 && low < 0) {
			p.fail("%s cannot be %q", name, item)
			return nil
		}
		all = append(all, n)
	}
	return lists.SortedSet(all)
}

func (p *ruleParts) weekdays(name string) (all []wallclock.OrdinalDay) {
	for item := range strings.FieldsFuncSeq(p.take(name), func(r rune) bool { return r == ',' }) {
		cut := max(0, len(item)-2)
		weekday := slices.Index(ruleWeekdays, item[cut:])
		n, err := strconv.Atoi(item[:cut])
		badOrdinal := cut > 0 && (err != nil || n == 0 || n < -53 || n > 53)
		if weekday < 0 || badOrdinal {
			p.fail("%s cannot be %q", name, item)
			return nil
		}
		all = lists.AppendNew(all, wallclock.OrdinalDay{N: n, Weekday: time.Weekday(weekday)})
	}
	return all
}

func orElse[T any](list []T, fallback ...T) []T {
	if list == nil {
		return fallback
	}
	return list
}

// rule reads an RRULE or EXRULE for an event that begins at start.
func (c *calendarReader) rule(line property, start calendarTime) (*rule, error) {
	p := &ruleParts{left: map[string]string{}}
	for part := range strings.SplitSeq(strings.ToUpper(strings.Join(strings.Fields(line.value), "")), ";") {
		name, value, _ := strings.Cut(part, "=")
		if _, twice := p.left[name]; twice {
			p.fail("%s is specified twice", name)
		}
		if !strings.HasPrefix(name, "X-") && !slices.Contains(ignoredParts, part) {
			p.left[name] = value
		}
	}
	r := &rule{
		start: start.wall, until: wallclock.End, frequency: p.take("FREQ"), interval: orElse(p.numbers("INTERVAL", 1, 1e6), 1)[0],
		weekStart: orElse(p.weekdays("WKST"), wallclock.OrdinalDay{Weekday: time.Monday})[0].Weekday, weekdays: p.weekdays("BYDAY"),
		months: p.numbers("BYMONTH", 1, 12), weeks: p.numbers("BYWEEKNO", -53, 53), yearDays: p.numbers("BYYEARDAY", -366, 366),
		monthDays: p.numbers("BYMONTHDAY", -31, 31), positions: p.numbers("BYSETPOS", -366, 366),
	}
	r.readTimes(p, start.date)
	r.applyDefaults(p)
	count, until := p.numbers("COUNT", 1, 1<<31-1), p.take("UNTIL")
	if until != "" {
		if end, err := parseCalendarTime(until, start.loc); err != nil {
			p.fail("UNTIL: %w", err)
		} else {
			r.until = end.asUntil(start)
		}
	}
	if len(p.left) > 0 {
		p.fail("the part %q is not supported", slices.Min(slices.Collect(maps.Keys(p.left))))
	}
	if p.err == nil && count != nil {
		p.err = c.endAfter(r, count[0], line.name == "RRULE")
	}
	if p.err != nil {
		return nil, fmt.Errorf("%s: %w", line.name, p.err)
	}
	return r, nil
}

func (r *rule) readTimes(p *ruleParts, wholeDays bool) {
	hours, minutes, seconds := p.numbers("BYHOUR", 0, 23), p.numbers("BYMINUTE", 0, 59), p.numbers("BYSECOND", 0, 60)
	if wholeDays { // RFC 5545 says to ignore these parts
		r.times = []time.Duration{0}
		return
	}
	if hours == nil && r.frequency == "HOURLY" {
		for hour := range 24 {
			hours = append(hours, hour)
		}
	}
	for _, hour := range orElse(hours, r.start.Hour()) {
		for _, minute := range orElse(minutes, r.start.Minute()) {
			for _, second := range orElse(seconds, r.start.Second()) {
				r.times = append(r.times, wallclock.Clock(hour, minute, min(second, 59)))
			}
		}
	}
	if len(r.times) > maxPerDay {
		p.fail("the event repeats more than %d times a day; replace the repetitions with one longer event", maxPerDay)
	}
}

// applyDefaults derives the missing parts of a rule from its start date, and checks that the parts fit the frequency.
func (r *rule) applyDefaults(p *ruleParts) {
	noDay := r.weekdays == nil && r.monthDays == nil && r.yearDays == nil
	switch r.frequency {
	case "YEARLY", "MONTHLY", "WEEKLY", "DAILY", "HOURLY":
	case "MINUTELY", "SECONDLY":
		p.fail("the event repeats more often than hourly; replace the repetitions with one longer event")
	default:
		p.fail("FREQ must be YEARLY, MONTHLY, WEEKLY, DAILY or HOURLY, not %q", r.frequency)
	}
	numbered := slices.ContainsFunc(r.weekdays, func(o wallclock.OrdinalDay) bool { return o.N != 0 })
	switch {
	case numbered && r.frequency != "YEARLY" && r.frequency != "MONTHLY":
		p.fail("a number in BYDAY needs FREQ=MONTHLY or FREQ=YEARLY")
	case r.weeks != nil && r.frequency != "YEARLY":
		p.fail("BYWEEKNO needs FREQ=YEARLY")
	case r.positions != nil && r.frequency == "HOURLY":
		p.fail("BYSETPOS is not supported with FREQ=HOURLY")
	case !noDay:
	case r.frequency == "WEEKLY" || r.weeks != nil:
		r.weekdays = []wallclock.OrdinalDay{{Weekday: r.start.Weekday()}}
	case r.frequency == "YEARLY":
		r.months, r.monthDays = orElse(r.months, int(r.start.Month())), []int{r.start.Day()}
	case r.frequency == "MONTHLY":
		r.monthDays = []int{r.start.Day()}
	}
}

// endAfter turns COUNT into an end. The start of an event is its first repetition, even if the rule does not match it.
func (c *calendarReader) endAfter(r *rule, count int, startCounts bool) error {
	from, last, left := r.start, r.start, count
	if startCounts {
		from, left = from.Add(time.Second), left-1
	}
	if left > 0 {
		for last = range r.between(from, wallclock.End) {
			left--
			if left == 0 {
				break
			}
		}
	}
	searched := last
	if left > 0 {
		searched = r.until
	}
	r.until = last
	return c.chargeWork(r, r.start, searched)
}

// chargeWork counts the cost of evaluating a rule between two times, and fails if the total exceeds maxWork.
func (c *calendarReader) chargeWork(r *rule, from, to time.Time) error {
	if c.work += max(0, min(wallclock.DaysBetween(from, to), wallclock.DaysBetween(from, wallclock.End))) * len(r.times); c.work > maxWork {
		return errTooMuch
	}
	return nil
}
