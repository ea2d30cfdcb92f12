package schedule

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// zone finds a TZID. For a name such as Europe/Berlin the zone database comes before the file's definition, which is
// often an outdated or shortened copy.
func (c *calendarReader) zone(id string) (loc *time.Location, err error) {
	if loc = c.zones[id]; loc != nil {
		return loc, nil
	}
	loc, err = input.Zone(id)
	if definition := c.definitions[strings.ToLower(id)]; definition != nil && (err != nil || !strings.Contains(id, "/")) {
		if loc, err = c.definedZone(id, definition); err != nil {
			return nil, fmt.Errorf("the time zone %q in line %d: %w", id, definition.line, err)
		}
	}
	for rest := id; err != nil; { // "/mozilla.org/20050126_1/Europe/Berlin"
		var more bool
		if _, rest, more = strings.Cut(rest, "/"); !more || rest == "" {
			return nil, fmt.Errorf("the time zone %q is unknown, and the file has no VTIMEZONE for it", id)
		}
		loc, err = input.Zone(rest)
	}
	c.zones[id] = loc
	return loc, nil
}

// clockChange is an onset of a VTIMEZONE. Offsets are seconds east of UTC.
type clockChange struct {
	at       int64
	from, to int
}

func (c *calendarReader) definedZone(id string, definition *component) (*time.Location, error) {
	var changes []clockChange
	for _, part := range definition.children {
		if part.name != "STANDARD" && part.name != "DAYLIGHT" {
			continue
		}
		more, err := c.clockChanges(part)
		if err != nil {
			return nil, err
		}
		changes = append(changes, more...)
	}
	if len(changes) == 0 {
		return nil, errors.New("a STANDARD or DAYLIGHT component is required")
	}
	slices.SortStableFunc(changes, func(a, b clockChange) int { return cmp.Compare(a.at, b.at) })
	return locationOf(id, slices.CompactFunc(changes, func(a, b clockChange) bool { return a.at == b.at }))
}

func (c *calendarReader) clockChanges(part *component) (all []clockChange, _ error) {
	from, fromErr := parseOffset(part.text("TZOFFSETFROM"))
	to, toErr := parseOffset(part.text("TZOFFSETTO"))
	before := time.FixedZone("", from)
	start, startErr := parseCalendarTime(part.text("DTSTART"), before)
	if err := cmp.Or(fromErr, toErr, startErr); err != nil {
		return nil, err
	}
	add := func(wall time.Time) { all = append(all, clockChange{wall.Unix() - int64(from), from, to}) }
	add(start.wall)
	for _, p := range part.all("RDATE") {
		for value := range strings.SplitSeq(p.value, ",") {
			m, err := parseCalendarTime(value, before)
			if err != nil {
				return nil, err
			}
			add(m.wallTimeIn(start))
		}
	}
	for _, p := range part.all("RRULE") {
		r, err := c.rule(p, start)
		if err != nil {
			return nil, err
		}
		epoch := time.Unix(0, 0).UTC()
		if err := c.chargeWork(r, epoch, r.until); err != nil {
			return nil, err
		}
		for wall := range r.between(epoch, wallclock.End) {
			add(wall)
		}
	}
	return all, nil
}

func parseOffset(text string) (int, error) {
	for _, layout := range []string{"-0700", "-070000", "-07:00"} {
		if t, err := time.Parse(layout, text); err == nil {
			if _, offset := t.Zone(); max(offset, -offset) < 86400 {
				return offset, nil
			}
		}
	}
	return 0, fmt.Errorf("TZOFFSETFROM and TZOFFSETTO must be offsets such as +0100, not %q", text)
}

// locationOf encodes the changes as a zone file (RFC 8536), which is the only way to make such a time.Location.
func locationOf(name string, changes []clockChange) (*time.Location, error) {
	offsets := []int{changes[0].from} // the first one applies before all changes, if no change uses it
	var times, kinds []byte
	for _, change := range changes {
		if !slices.Contains(offsets[1:], change.to) {
			offsets = append(offsets, change.to)
		}
		times = binary.BigEndian.AppendUint64(times, uint64(change.at))
		kinds = append(kinds, byte(1+slices.Index(offsets[1:], change.to)))
	}
	if len(offsets) > 255 {
		return nil, errors.New("too many different offsets")
	}
	header := func(counts ...int) []byte {
		data := append([]byte("TZif2"), make([]byte, 15)...)
		for _, n := range counts {
			data = binary.BigEndian.AppendUint32(data, uint32(n))
		}
		return data
	}
	data := slices.Concat(header(0, 0, 0, 0, 0, 0), header(0, 0, 0, len(changes), len(offsets), 1), times, kinds)
	for _, offset := range offsets {
		data = append(binary.BigEndian.AppendUint32(data, uint32(offset)), 0, 0)
	}
	return time.LoadLocationFromTZData(name, append(data, 0))
}
