package config_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/stretchr/testify/require"
)

func TestSchedules(t *testing.T) {
	for _, right := range []string{
		"*/15", "*/5", "02:30", "2:30", "21:00:30", "30", "*:0/15", "0/2:00", "8..17:00/15", "8,12,18:00", "mon", "sat", "Sun 01:00", "mon..fri 02:30", "mon,wed..fri 22:00", "monday..friday 2:00",
		"*-1..7", "sat *-1..7 15:00", "2026-1-1", "2026-12-24,25 00:00", "*-*-1 00:00", "daily", "hourly", "weekly", "monthly", "quarterly", "semi-annually", "yearly", "02:30 UTC", " 02:30 ",
	} {
		require.NoError(t, config.CheckSchedule(right), right)
	}
	for wrong, why := range map[string]string{
		"25:99":          `schedule "25:99": 25 is not a valid hour: it must be between 0 and 23`,
		"12:60":          "60 is not a valid minute",
		"12:00:61":       "61 is not a valid second",
		"60":             "60 is not a valid minute",
		"":               "the schedule is empty",
		"  ":             "the schedule is empty",
		"noon":           `"noon" is neither a day of the week`,
		"mon..":          "is neither a day",
		"fri..mon":       "ends before it starts",
		"17..8:00":       "ends before it starts",
		"mon tue":        "is in the wrong place",
		"02:30 mon":      "is in the wrong place",
		"*/0":            "is not a valid repeat interval for the minute",
		"*/x":            "is not a valid repeat interval for the minute",
		"13-1":           "13 is not a valid month",
		"2-32":           "32 is not a valid day",
		"1900-1-1":       "1900 is not a valid year",
		"1-2-3-4":        "is not a valid date",
		"1:2:3:4":        "is not a valid time",
		"12:":            `"" is not a valid minute`,
		"12:+5":          `"+5" is not a valid minute`,
		"12:5,":          `"" is not a valid minute`,
		"daily 02:30":    "is neither a day of the week",
		"0 2 * * sun":    "is in the wrong place",
		"every 5 minute": "is neither a day of the week",
	} {
		require.ErrorContains(t, config.CheckSchedule(wrong), why, wrong)
	}
}

func FuzzSchedule(f *testing.F) {
	for _, seed := range []string{"mon..fri 02:30", "*/15", "25:99", "", "2026-1-1 0:0", "\x00", "..", "/", ":::", "UTC", "-"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if config.CheckSchedule(text) == nil {
			require.NoError(t, config.CheckSchedule(" "+text+"\t"), "space around it means nothing")
		}
	})
}
