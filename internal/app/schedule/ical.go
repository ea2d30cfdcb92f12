package schedule

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// component is a BEGIN…END block of an iCalendar file.
type component struct {
	name       string
	line       int
	properties []property
	children   []*component
}

// property is an unfolded content line. Names are in upper case.
type property struct {
	name, value string
	parameters  map[string]string
}

// all lists the properties of a name that have a value: feeds write "RRULE:" for an event that happens once.
func (c *component) all(name string) []property {
	return lists.Filter(c.properties, func(p property) bool { return p.name == name && p.value != "" })
}

var unescape = strings.NewReplacer(`\\`, `\`, `\n`, " ", `\N`, " ", `\`, "")

func (c *component) text(name string) string {
	if all := c.all(name); all != nil {
		return unescape.Replace(all[0].value)
	}
	return ""
}

// parseComponents returns the components of all calendars in a file.
func parseComponents(raw []byte) (all []*component, _ error) {
	if _, err := input.Decode(raw); err != nil {
		return nil, err
	}
	var open []*component
	complete := false
	lines := strings.Split(string(input.Normalize(raw)), "\n")
	for i := 0; i < len(lines); {
		number := i + 1
		var text string
		if text, i = unfold(lines, i); !utf8.ValidString(text) {
			return nil, &input.EncodingError{Line: number}
		}
		p, ok := parseProperty(text)
		name, top := strings.ToUpper(p.value), len(open)-1
		switch {
		case text == "", top < 0 && complete && p.name != "BEGIN":
		case top < 0 && (p.name != "BEGIN" || name != "VCALENDAR"):
			return nil, fmt.Errorf("line %d: expected BEGIN:VCALENDAR, found %q", number, humanize.Shorten(text, 40))
		case !ok:
			return nil, fmt.Errorf("line %d: expected NAME:VALUE, found %q", number, humanize.Shorten(text, 40))
		case p.name == "END" && name != open[top].name, p.name == "BEGIN" && name == "VEVENT" && top > 0:
			return nil, fmt.Errorf("line %d: expected END:%s for line %d", number, open[top].name, open[top].line)
		case p.name == "BEGIN":
			open = append(open, &component{name: name, line: number})
		case p.name == "END" && top == 0:
			all, open, complete = append(all, open[0].children...), nil, true
		case p.name == "END":
			open[top-1].children, open = append(open[top-1].children, open[top]), open[:top]
		default:
			open[top].properties = append(open[top].properties, p)
		}
	}
	if len(open) > 0 || !complete {
		return nil, errors.New("the file is incomplete: it ends without END:VCALENDAR")
	}
	return all, nil
}

// unfold joins line i with its continuations, which may begin in the middle of a character.
func unfold(lines []string, i int) (text string, next int) {
	var b strings.Builder
	b.WriteString(lines[i])
	for i++; i < len(lines) && (lines[i] == "" || lines[i][0] == ' ' || lines[i][0] == '\t'); i++ {
		b.WriteString(lines[i][min(1, len(lines[i])):])
	}
	return strings.TrimSpace(input.Unmarked(b.String())), i // Joined files each have a byte order mark.
}

var timeProperties = []string{"DTSTART", "DTEND", "RDATE", "EXDATE", "RECURRENCE-ID"}

func parseProperty(text string) (p property, ok bool) {
	end := strings.IndexAny(text, ";:")
	if end < 1 {
		return p, false
	}
	p.name = strings.ToUpper(strings.TrimSpace(text[:end]))
	if text[end] == ';' && slices.Contains(timeProperties, p.name) {
		// A time has no colon, but Outlook's zone names do, and not all are quoted.
		colon := strings.LastIndex(text, ":")
		if colon < 0 {
			return p, false
		}
		p.parameters = map[string]string{}
		for _, m := range parameterForm.FindAllStringSubmatch(text[end:colon], -1) {
			p.parameters[strings.ToUpper(m[1])] = unescape.Replace(strings.Trim(m[2], `" `))
		}
		p.value = strings.TrimSpace(text[colon+1:])
		return p, true
	}
	quoted := false
	for i, r := range text {
		if quoted = quoted != (r == '"'); r == ':' && !quoted {
			p.value = strings.TrimSpace(text[i+1:])
			return p, true
		}
	}
	colon := strings.LastIndex(text, ":") // a quote is not closed
	p.value = strings.TrimSpace(text[colon+1:])
	return p, colon > 0
}

var parameterForm = lazy.Compile(`; *([\w-]+)=("[^"]*"|[^;]*)`)

// calendarTime is an iCalendar DATE or DATE-TIME value.
type calendarTime struct {
	wall time.Time
	loc  *time.Location
	date bool
	utc  bool
}

func parseCalendarTime(text string, loc *time.Location) (m calendarTime, err error) {
	digits, utc := strings.CutSuffix(strings.ToUpper(strings.TrimSpace(text)), "Z")
	layout := "20060102T150405"
	m.loc, m.date = loc, len(digits) == 8
	if m.date {
		layout = "20060102"
	} else if utc {
		m.loc, m.utc = time.UTC, true
	}
	if m.wall, err = time.Parse(layout, digits); err != nil {
		return m, fmt.Errorf("%q is not a date such as 20261224 or a time such as 20261224T180000", humanize.Shorten(text, 40))
	}
	return m, nil
}

func (m calendarTime) instant() time.Time { return wallclock.Instant(m.wall, m.loc) }

// wallTimeIn converts m to the wall clock of the series that begins at start. Calendar programs mix dates and times,
// although they should not.
func (m calendarTime) wallTimeIn(start calendarTime) time.Time {
	switch {
	case m.date:
		return m.wall.Add(start.wall.Sub(wallclock.Midnight(start.wall)))
	case start.date && m.utc && m.wall.Hour() > 12 && m.wall.Equal(m.wall.Truncate(30*time.Minute)):
		return wallclock.Midnight(m.wall).Add(wallclock.Day) // Outlook's way to write midnight east of Greenwich
	case start.date && m.utc && wallclock.Of(m.wall.In(start.loc)).After(m.wall):
		return wallclock.Midnight(wallclock.Of(m.wall.In(start.loc)))
	case start.date:
		return wallclock.Midnight(m.wall)
	case m.loc == start.loc:
		return m.wall
	}
	return wallclock.Of(m.instant().In(start.loc))
}

// asUntil is the last time that a rule with UNTIL=m includes.
func (m calendarTime) asUntil(start calendarTime) time.Time {
	switch {
	case m.date:
		return m.wall.Add(wallclock.Day - time.Second)
	case start.date && m.utc && m.wall.Minute()%30 == 29: // the end of a day in the zone of the calendar's owner
		return m.wall.Round(wallclock.Day).Add(-time.Second)
	}
	return m.wallTimeIn(start)
}

// length is how long an event lasts: calendar days, whose hours depend on clock changes, and then an exact time.
type length struct {
	days  int
	exact time.Duration
}

func (l length) after(wall time.Time, loc *time.Location) time.Time {
	return wallclock.Instant(wall.AddDate(0, 0, l.days), loc).Add(l.exact)
}

var lengthForm = lazy.Compile(
	`^\+?P(?:(\d{1,4})W)?(?:(\d{1,5})D)?(?:T(?:(\d{1,6})H)?(?:(\d{1,7})M)?(?:(\d{1,9})S)?)?$`)

func parseLength(text string) (length, error) {
	m := lengthForm.FindStringSubmatch(strings.ToUpper(text))
	if m == nil || strings.Join(m[1:], "") == "" {
		return length{}, fmt.Errorf("%q is not a positive duration such as P2D or PT1H30M", humanize.Shorten(text, 40))
	}
	n := func(i int) int { n, _ := strconv.Atoi(m[i]); return n } // 0 for a part that is left out
	return length{7*n(1) + n(2), wallclock.Clock(n(3), n(4), n(5))}, nil
}
