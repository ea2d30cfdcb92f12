package schedule

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func calendar(events ...string) []byte {
	text := "BEGIN:VCALENDAR\n"
	for _, e := range events {
		text += "BEGIN:VEVENT\n" + strings.ReplaceAll(e, "|", "\n") + "\nEND:VEVENT\n"
	}
	return []byte(text + "END:VCALENDAR\n")
}

var holidays = slices.Concat(calendar(
	`SUMMARY:Christmas\, both|  days|DTSTART;VALUE=DATE:20201225|DTEND;VALUE=DATE:20201227|RRULE:FREQ=YEARLY|EXDATE;VALUE=DATE:20281225,20291225`,
	"SUMMARY:No end|DTSTART:20271031",
	"SUMMARY:Called off|DTSTART;VALUE=DATE:20270301|STATUS:CANCELLED",
), calendar(
	"SUMMARY:Easter|DTSTART;VALUE=DATE:20260405|DURATION:P1D|RDATE;VALUE=DATE:20270328,20280416",
	"SUMMARY:Sale|DTSTART;TZID=America/New_York:20270110T200000|DTEND:20270111T030000Z",
))

func TestCalendarEventsAreBlackouts(t *testing.T) {
	b, err := ParseCalendar(holidays, zone(t, "Europe/Berlin"))
	require.NoError(t, err)
	for at, want := range map[string]string{
		"2027-12-24 22:59": "", "2027-12-24 23:00": "Christmas, both days", "2027-12-26 22:59": "Christmas, both days", "2027-12-26 23:00": "",
		"2029-12-25 12:00": "", "2027-10-31 22:30": "No end", "2027-03-01 12:00": "", "2026-04-05 12:00": "Easter", "2027-03-28 21:59": "Easter",
		"2027-03-28 22:00": "", "2027-01-11 00:59": "", "2027-01-11 02:59": "Sale",
	} {
		got, _ := b.Covers(utc(t, at))
		require.Equal(t, want, got, at)
	}
	require.Equal(t, utc(t, "2027-03-27 23:00"), b.Next(utc(t, "2027-02-01 00:00")).UTC())
}

func TestACalendarIsReadWholeOrNotAtAll(t *testing.T) {
	for _, text := range [][]byte{
		nil, []byte("<html>"), holidays[:len(holidays)-20], calendar("SUMMARY:x"), calendar("DTSTART;VALUE=DATE"),
		calendar("DTSTART;TZID=Nowhere:20270110T200000"), calendar("DTSTART:20270110|RRULE:FREQ=SECONDLY"),
	} {
		_, err := ParseCalendar(text, time.UTC)
		require.Error(t, err, "%s", text)
	}
}

func FuzzParseCalendar(f *testing.F) {
	f.Add(holidays)
	f.Fuzz(func(t *testing.T, text []byte) {
		b, _ := ParseCalendar(text, time.UTC)
		for _, p := range b {
			require.True(t, p.To.After(p.From))
		}
	})
}

func TestTrailingSpacesHideNoEvent(t *testing.T) {
	text := strings.ReplaceAll(string(calendar("SUMMARY:New | Year|DTSTART:20270101 ")), "VEVENT\n", "VEVENT \n  \n") + "  "
	b, err := ParseCalendar([]byte(text), time.UTC)
	require.NoError(t, err)
	require.Len(t, b, 1)
	require.Equal(t, "New Year", b[0].Name)
}
