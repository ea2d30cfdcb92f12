package input

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Hours is a time window that repeats.
type Hours struct {
	Days     []time.Weekday // on which it opens; none means every day
	From, To time.Duration  // since midnight
	Location *time.Location
}

var (
	weekdays  = []string{"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"}
	separator = lazy.Compile(` ?([,-]|\.\.) ?`)
	dashes    = strings.NewReplacer("–", "-", "—", "-", "−", "-")
)

// Window reads "[days] from-to [time zone]", such as "mon-fri 22:00-05:00 Europe/Berlin". The default zone is the local one.
func Window(text string) (h Hours, err error) {
	words := Words(text)
	if i := slices.IndexFunc(words, func(word string) bool { return strings.Contains(word, ":") }); i > 0 {
		if h.Days, err = Weekdays(strings.Join(words[:i], ",")); err != nil {
			return h, err
		}
		words = words[i:]
	}
	if len(words) == 0 || strings.Contains(strings.Join(words[1:], ""), ":") {
		return h, errors.New("expected one range of hours")
	}
	from, to, isRange := cutRange(words[0])
	if h.From, err = timeOfDay(from); err != nil {
		return h, err
	}
	if !isRange {
		return h, errors.New("missing end time")
	}
	if h.To, err = timeOfDay(to); err != nil {
		return h, err
	}
	h.Location, err = Zone(strings.Join(words[1:], " "))
	return h, err
}

// Words splits a time or a window at spaces, except those inside a list or a range.
func Words(text string) []string {
	return strings.Fields(separator.ReplaceAllString(strings.Join(strings.Fields(dashes.Replace(text)), " "), "$1"))
}

func cutRange(text string) (from, to string, isRange bool) {
	return strings.Cut(strings.Replace(text, "..", "-", 1), "-")
}

// timeOfDay reads 22:00; 24:00 is midnight.
func timeOfDay(text string) (time.Duration, error) {
	short := text
	if strings.Count(text, ":") == 2 {
		short = strings.TrimSuffix(text, ":00")
	}
	if short == "24:00" {
		return 0, nil
	}
	at, err := time.Parse("15:04", short)
	if err != nil {
		return 0, fmt.Errorf("invalid time of day %q", text)
	}
	return time.Duration(at.Hour())*time.Hour + time.Duration(at.Minute())*time.Minute, nil
}

// Weekdays reads sat,sun, mon-fri or mon..fri. An empty item is an error: no days at all would mean every day.
func Weekdays(text string) ([]time.Weekday, error) {
	var all []time.Weekday
	for part := range strings.SplitSeq(strings.ToLower(text), ",") {
		from, to, isRange := cutRange(part)
		first, last := weekday(from), weekday(to)
		if !isRange {
			last = first
		}
		if first < 0 || last < 0 {
			return nil, fmt.Errorf("invalid day of the week %q", part)
		}
		for i := range (last-first+7)%7 + 1 {
			all = lists.AppendNew(all, time.Weekday((first+i)%7))
		}
	}
	return all, nil
}

func weekday(name string) int {
	return slices.IndexFunc(weekdays, func(day string) bool { return name == day || name == day[:3] })
}

// Time reads a date with an optional time of day and zone: "2027-01-06", "2027-01-06 18:00 UTC", or RFC 3339.
// Without a zone it is in loc.
func Time(text string, loc *time.Location) (t time.Time, err error) {
	words := strings.Fields(text)
	if t, err = time.Parse(time.RFC3339, strings.ToUpper(strings.Join(words, "T"))); err == nil {
		return t, nil
	}
	if i := slices.IndexFunc(words, func(word string) bool { return word[0] > '9' }); i > 0 {
		if loc, err = Zone(strings.Join(words[i:], " ")); err != nil {
			return t, err
		}
		words = words[:i]
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05"} {
		if t, err = time.ParseInLocation(layout, strings.Join(words, "T"), loc); err == nil {
			return t, nil
		}
	}
	return t, fmt.Errorf(`invalid time %q: use "2027-01-06" or "2027-01-06 18:00"`, text)
}
