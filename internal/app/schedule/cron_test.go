package schedule_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/cron"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCronLinesAndEventsFire(t *testing.T) {
	for lines, want := range map[string]string{ // after Friday, 1 January 2027, 12:00
		"0 2 * * SAT-SUN|0 2 * * 6-7|0 2 ? * Saturday,0|sat,sun 02:00|Sat .. Sun 2:00:00": "01-02 02:00, 01-03 02:00, 01-09 02:00",
		"30 22 * * 1-5|mon..fri 22:30|mon-fri 22:30|mon, tue, wed, thu, fri 22:30":        "01-01 22:30, 01-04 22:30, 01-05 22:30",
		"*/15 * * * *|*/15|*:0/15|@15minutes|0 */15 * * * *":                              "01-01 12:15, 01-01 12:30, 01-01 12:45",
		"0 2 * * 6#2|0 2 * * SAT#2|sat *-8..14 02:00|0 0 2 ? * SAT#2 *":                   "01-09 02:00, 02-13 02:00, 03-13 02:00",

		"@daily|@midnight|daily|00:00|*-*-* 0:0":      "01-02 00:00, 01-03 00:00, 01-04 00:00",
		"@weekly|sun|0 0 * * 7|0 0 0 * * SUN":         "01-03 00:00, 01-10 00:00, 01-17 00:00",
		"weekly|mon":                                  "01-04 00:00, 01-11 00:00, 01-18 00:00",
		"quarterly|0 0 1 */3 *|0 0 1 jan,apr-dec/3 *": "04-01 00:00, 07-01 00:00, 10-01 00:00",
		"0 2 L * *":                       "01-31 02:00, 02-28 02:00, 03-31 02:00",
		"0 2 LW * *":                      "01-29 02:00, 02-26 02:00, 03-31 02:00",
		"0 2 2W * *":                      "02-02 02:00, 03-02 02:00, 04-02 02:00",
		"0 2 * * 6L|0 2 * * SATL":         "01-30 02:00, 02-27 02:00, 03-27 02:00",
		"0 2 5 * SUN":                     "01-03 02:00, 01-05 02:00, 01-10 02:00",
		"0 2 */2 * SUN":                   "01-03 02:00, 01-17 02:00, 01-31 02:00",
		"8..17,22:0/45":                   "01-01 12:45, 01-01 13:00, 01-01 13:45",
		"2027-03-06 02:00|0 2 6 3 * 2027": "03-06 02:00",
		"2020-03-06 02:00|0 2 6 3 * 2020": "",
	} {
		for line := range strings.SplitSeq(lines, "|") {
			_, err := cron.Parse(line)
			require.NoError(t, err, line)
			s := schedule.Schedule{Cron: line, Location: time.UTC}
			var got []string
			for due := s.Next(utc(t, "2027-01-01 12:00")); !due.IsZero() && len(got) < 3; due = s.Next(due) {
				got = append(got, due.Format("01-02 15:04"))
			}
			assert.Equal(t, want, strings.Join(got, ", "), line)
		}
	}
	rare := schedule.Schedule{Cron: "sun 02-29 02:00 UTC", Location: zone(t, "Asia/Tokyo")}
	assert.Equal(t, utc(t, "2128-02-29 02:00"), rare.Next(utc(t, "2088-03-01 00:00")).UTC())
}

func TestWrongCronLinesAreRefusedWithTheirCause(t *testing.T) {
	for lines, want := range map[string]string{
		"0 2 * * ? *|0 2 * * * SUN|0 2 * * * *|0 2 ? * SUN *|0 2 1 * ? *|0 2 * *|0 2 *|* * * * * *": "five fields",
		"0 2 31 4 *|0 2 30,31 FEB *|02-30|2027-02-29|mon 2027-01-01|0 2 31W 4 *":                    "never run",
		"0 2 * * FRI,9|0 2 * * *,8|0 2 * * L|0 2 * * JAN|0 2 * * 1-2-3|sa 02:00|0 2 * * 1,":         "day of",

		"0 2 * * 1#6": "1 to 5", "0 24 * * *|24:00": "hour", "0 22-2 * * *": "22-23,0-2", "*/0 * * * *": "step",
		"@reboot|@everysecond": "@daily", "CRON_TZ=UTC 0 2 * * *|sat 02:00 Europe/Berlin": "timezone", "*:*:*": "once a minute",
		" ": "empty",
	} {
		for line := range strings.SplitSeq(lines, "|") {
			_, err := cron.Parse(line)
			assert.ErrorContains(t, err, want, line)
		}
	}
}

func TestAmbiguousCronLinesAreWarnedOf(t *testing.T) {
	for line, want := range map[string]string{
		"0 0 2 * * SUN": "second", "0 2 1-7 * SUN": "SUN#1", "*/90 * * * *": "step", "sat 2": "every hour", "0 2 1-7 * *": "",
	} {
		c, err := cron.Parse(line)
		require.NoError(t, err)
		assert.Equal(t, want == "", c.Warnings == nil, line)
		assert.Contains(t, strings.Join(c.Warnings, ""), want)
	}
}

func TestOutlookSaysTheNextFirings(t *testing.T) {
	for cron, want := range map[string]string{
		"sat 02:00": "runs next on Saturday, 9 January 2027 at 02:00 UTC, then on Saturday, 16 January 2027 at 02:00 UTC; " +
			"earlier runs skipped by blackouts: 1",
		"2026-01-01": "has no upcoming run: all its dates have passed",
		"2027-01-02": "has no upcoming run: blackouts skip 1 scheduled run",
	} {
		s := schedule.Schedule{Cron: cron, Location: time.UTC, Enabled: true, Blackout: dates(t, "2027-01-02")}
		_, got := s.Outlook(utc(t, "2027-01-01 12:00"))
		assert.Equal(t, want, got)
	}
}

func FuzzParseCron(f *testing.F) {
	for _, seed := range []string{"0 2 1-7/2,L,3W * 6#2,5L", "0 0 2 ? * SUN 2027", "mon..fri *-1 8..17:0/15 utc"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := cron.Parse(text); err == nil {
			require.NotZero(t, schedule.Schedule{Cron: text, Location: time.UTC}.Next(utc(t, "1969-12-31 00:00")))
		}
	})
}

func TestAFrequentScheduleHasARunAfterAFreeze(t *testing.T) {
	freeze, err := schedule.ParseDates("2026-12-20..2027-01-06", time.UTC)
	require.NoError(t, err)
	s := schedule.Schedule{Enabled: true, Cron: "*/5 * * * *", Location: time.UTC, Blackout: schedule.Blackout{freeze}}
	due, _ := s.Outlook(freeze.From)
	require.Equal(t, freeze.To, due)
}
