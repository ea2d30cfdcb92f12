package input

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Hours is a time window that repeats.
type Hours struct {
	Days     []time.Weekday // on which it opens; none means every day
	From, To time.Duration  // since midnight
	Location *time.Location
}

var (
	weekdays  = []string{"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"}
	separator = regexp.MustCompile(` ?([,-]) ?`)
)

// Window reads "[days] from-to [time zone]", such as "mon-fri 22:00-05:00 Europe/Berlin". The default zone is the local one.
func Window(text string) (h Hours, err error) {
	text = strings.Join(strings.Fields(strings.ReplaceAll(text, "–", "-")), " ")
	words := strings.Fields(separator.ReplaceAllString(text, "$1"))
	if len(words) > 1 && strings.Contains(words[1], ":") {
		if h.Days, err = days(words[0]); err != nil {
			return h, err
		}
		words = words[1:]
	}
	if len(words) == 0 || len(words) > 2 {
		return h, errors.New("expected one range of hours")
	}
	from, to, isRange := strings.Cut(words[0], "-")
	if h.From, err = timeOfDay(from); err != nil {
		return h, err
	}
	if !isRange {
		return h, errors.New("missing end time")
	}
	if h.To, err = timeOfDay(to); err != nil {
		return h, err
	}
	h.Location = time.Local
	if len(words) == 2 {
		if h.Location, err = time.LoadLocation(words[1]); err != nil {
			return h, fmt.Errorf("unknown time zone %q", words[1])
		}
	}
	return h, nil
}

// timeOfDay reads 22:00; 24:00 is midnight.
func timeOfDay(text string) (time.Duration, error) {
	if text == "24:00" {
		return 0, nil
	}
	at, err := time.Parse("15:04", text)
	if err != nil {
		return 0, fmt.Errorf("invalid time of day %q", text)
	}
	return time.Duration(at.Hour())*time.Hour + time.Duration(at.Minute())*time.Minute, nil
}

// days reads sat,sun or mon-fri. An empty item is an error: no days at all would mean every day.
func days(text string) ([]time.Weekday, error) {
	var all []time.Weekday
	for part := range strings.SplitSeq(strings.ToLower(text), ",") {
		from, to, isRange := strings.Cut(part, "-")
		first, last := weekday(from), weekday(to)
		if !isRange {
			last = first
		}
		if first < 0 || last < 0 {
			return nil, fmt.Errorf("invalid day of the week %q", part)
		}
		for i := range (last-first+7)%7 + 1 {
			if day := time.Weekday((first + i) % 7); !slices.Contains(all, day) {
				all = append(all, day)
			}
		}
	}
	return all, nil
}

func weekday(name string) int {
	return slices.IndexFunc(weekdays, func(day string) bool { return name == day || name == day[:3] })
}
