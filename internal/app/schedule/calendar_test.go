package schedule_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/assert"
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
	b, err := schedule.ParseCalendar(holidays, zone(t, "Europe/Berlin"))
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
		_, err := schedule.ParseCalendar(text, time.UTC)
		require.Error(t, err, "%s", text)
	}
}

func FuzzParseCalendar(f *testing.F) {
	f.Add(holidays)
	f.Fuzz(func(t *testing.T, text []byte) {
		b, _ := schedule.ParseCalendar(text, time.UTC)
		for _, p := range b {
			require.False(t, p.To.Before(p.From))
		}
		b.Covers(utc(t, "2027-01-01 00:00"))
	})
}

func TestTrailingSpacesHideNoEvent(t *testing.T) {
	text := strings.ReplaceAll(string(calendar("SUMMARY:New | Year|DTSTART:20270101 ")), "VEVENT\n", "VEVENT \n  \n") + "  "
	b, err := schedule.ParseCalendar([]byte(text), time.UTC)
	require.NoError(t, err)
	require.Len(t, b, 1)
	require.Equal(t, "New Year", b[0].Name)
}

// blockedDays lists the days of early 2027 on which 02:00 is blocked.
func blockedDays(t *testing.T, loc *time.Location, events string) string {
	t.Helper()
	b, err := schedule.ParseCalendar(calendar(strings.Split(events, "&")...), loc)
	require.NoError(t, err, events)
	var days []string
	for at := time.Date(2027, 1, 1, 2, 0, 0, 0, loc); at.Month() < time.March; at = at.AddDate(0, 0, 1) {
		if _, ok := b.Covers(at); ok {
			days = append(days, at.Format("1/2"))
		}
	}
	return strings.Join(days, " ")
}

func TestRepetitionsFollowRFC5545(t *testing.T) {
	const day, timed = "UID:1|DTSTART;VALUE=DATE:20270104|", "UID:1|DTSTART:20270104T010000|DURATION:PT2H|"
	const weekly = "RRULE:FREQ=WEEKLY;COUNT=3"
	for events, want := range map[string]string{
		day + "RRULE:":                                                "1/4",
		day + "RRULE:FREQ=DAILY;UNTIL=20270106":                       "1/4 1/5 1/6",
		day + "RRULE:FREQ=DAILY;UNTIL=20270105T230000Z":               "1/4 1/5 1/6",
		day + "RRULE:FREQ=DAILY;UNTIL=20270106T060000Z;COUNT=-1":      "1/4 1/5 1/6",
		day + "RRULE:FREQ=DAILY;UNTIL=20270106;COUNT=9":               "1/4 1/5 1/6",
		day + weekly + "|EXDATE:20270110T230000Z":                     "1/4 1/18",
		day + weekly + "|EXDATE;TZID=UTC+01:20270111T000000":          "1/4 1/18",
		day + "RRULE:FREQ=DAILY;UNTIL=20270106T000000Z":               "1/4 1/5 1/6",
		day + "RRULE:FREQ=DAILY;UNTIL=20270106T235959Z":               "1/4 1/5 1/6",
		day + "RRULE:FREQ=DAILY;UNTIL=20270107T055959Z":               "1/4 1/5 1/6",
		timed + "RRULE:freq=daily;until=20270106;":                    "1/4 1/5 1/6",
		timed + weekly + "|EXDATE;VALUE=DATE:20270111":                "1/4 1/18",
		timed + "RRULE:FREQ=HOURLY;INTERVAL=36;COUNT=5":               "1/4 1/7 1/10",
		day + "RRULE:FREQ=WEEKLY;BYDAY=TU, WE;COUNT=3":                "1/4 1/5 1/6",
		day + "RRULE:FREQ=WEEKLY;INTERVAL=2;BYDAY=SU;COUNT=2":         "1/4 1/10",
		day + "RRULE:FREQ=WEEKLY;INTERVAL=2;BYDAY=SU;COUNT=2;WKST=SU": "1/4 1/17",
		day + "RRULE:FREQ=MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS=-1":   "1/4 1/29 2/26",
		day + "RRULE:FREQ=MONTHLY;BYMONTHDAY=30,-1":                   "1/4 1/30 1/31 2/28",
		day + "RRULE:FREQ=YEARLY;BYMONTH=2;BYDAY=-1FR":                "1/4 2/26",
		day + "RRULE:FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30;COUNT=9":     "1/4",
		day + weekly + "|EXRULE:FREQ=MONTHLY;BYDAY=2MO":               "1/4 1/18",
		day + "RDATE;VALUE=PERIOD:20270201T000000/P2D":                "1/4 2/1 2/2",
		"DTSTART:16040105|RRULE:FREQ=YEARLY":                          "1/5",
		"DTSTART:20200101|RRULE:FREQ=YEARLY;BYWEEKNO=53;BYDAY=SA":     "1/2",
		day + "&UID:1|SEQUENCE:1|DTSTART:20270105":                    "1/5",
		day + "&UID:1|DTSTART:20270105":                               "1/4 1/5",

		day + weekly + "&UID:1|RECURRENCE-ID:20270111|DTSTART:20270113":                     "1/4 1/13 1/18",
		day + weekly + "&UID:1|RECURRENCE-ID:20270111T000000|STATUS:CANCELLED":              "1/4 1/18",
		day + weekly + "&UID:1|RECURRENCE-ID;RANGE=THISANDFUTURE:20270111|DTSTART:20270113": "1/4 1/13 1/20",
	} {
		for _, name := range []string{"America/Chicago", "Europe/Berlin", "Pacific/Auckland"} {
			assert.Equal(t, want, blockedDays(t, zone(t, name), events), "%s in %s", events, name)
		}
	}
}

func TestZonesOfTheFileAreRead(t *testing.T) {
	const definition = "BEGIN:VTIMEZONE|TZID:%s|" +
		"BEGIN:STANDARD|DTSTART:16010101T030000|TZOFFSETFROM:+0200|TZOFFSETTO:+0100|" +
		"RRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=-1SU|END:STANDARD|" +
		"BEGIN:DAYLIGHT|DTSTART:16010101T020000|TZOFFSETFROM:+0100|TZOFFSETTO:+0200|" +
		"RRULE:FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU|END:DAYLIGHT|END:VTIMEZONE|END:VCALENDAR"
	for used, defined := range map[string]string{
		"Customized Time Zone": "Customized Time Zone", `"(UTC+01:00) Amsterdam, Berlin"`: `(UTC+01:00) Amsterdam\, Berlin`,
		"(UTC+01:00) Wien": "(UTC+01:00) Wien", "EST": "EST", "Romance Standard Time": "unused", "/x.org/1/Europe/Rome": "unused",
	} {
		text := strings.Replace(string(calendar("DTSTART;TZID="+used+":20270321T023000|DURATION:PT1H|RRULE:FREQ=WEEKLY")),
			"END:VCALENDAR", strings.ReplaceAll(fmt.Sprintf(definition, defined), "|", "\r\n"), 1)
		b, err := schedule.ParseCalendar([]byte(text), time.UTC)
		require.NoError(t, err, used)
		for _, want := range []string{"2027-03-21 01:30", "2027-03-28 01:30", "2027-04-04 00:30", "2027-10-31 00:30", "2027-11-07 01:30"} {
			at := utc(t, want)
			assert.Equal(t, at, b.NextBefore(at.Add(-24*time.Hour), at.Add(24*time.Hour)).UTC(), used)
		}
	}
}

func TestAWrongEventIsRefusedWithItsCause(t *testing.T) {
	const rule = "DTSTART:20270104T010000|RRULE:"
	for event, want := range map[string]string{
		"DTSTART:20271220|DTEND:20270106": "is before the start", "DTSTART:20270104|DURATION:-P1D": "positive",
		"DTSTART:20270230": "not a date", "DTSTART:20270104|SUMMARY:K\xf6ln": "UTF-8", "DTSTART:20270104|BEGIN:VEVENT": "END:VEVENT",
		rule + "FREQ=DAILY;INTERVAL=0": "INTERVAL", rule + "COUNT=2": "FREQ",
		rule + "FREQ=WEEKLY;BYDAY=1MO": "BYDAY", rule + "FREQ=YEARLY;RSCALE=CHINESE": "RSCALE",
		rule + "FREQ=HOURLY;BYMINUTE=1,2,3,4,5;BYSECOND=1,2,3": "times a day",
	} {
		_, err := schedule.ParseCalendar(calendar(event), time.UTC)
		assert.ErrorContains(t, err, want, event)
		assert.ErrorContains(t, err, "line ", event)
	}
}

func TestALineIsUnfoldedBeforeItIsDecoded(t *testing.T) {
	b, err := schedule.ParseCalendar(calendar("SUMMARY:K\xc3| \xb6ln|DTST|\tART:20270101"), time.UTC)
	require.NoError(t, err)
	require.Equal(t, "Köln", b[0].Name)
}
