package cron_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/cron"
	"github.com/stretchr/testify/require"
)

func TestTheScheduleOfAJobIsCheckedAsProxmoxDoes(t *testing.T) {
	for _, right := range []string{
		"*/15", "*/5", "02:30", "2:30", "21:00:30", "30", "*:0/15", "0/2:00", "8..17:00/15", "8,12,18:00", "mon", "sat", "Sun 01:00", "mon..fri 02:30", "mon,wed..fri 22:00", "monday..friday 2:00",
		"*-1..7", "sat *-1..7 15:00", "2026-1-1", "2026-12-24,25 00:00", "*-*-1 00:00", "daily", "hourly", "weekly", "monthly", "quarterly", "semi-annually", "yearly", "02:30 UTC", " 02:30 ",
		"daily UTC", "*:*:0/30", "mon..sun", "sat..sun,mon", "sun",
	} {
		require.NoError(t, cron.CheckJobEvent(right), right)
	}
	for wrong, why := range map[string]string{
		"25:99": `schedule "25:99": the hour must be a number from 0 to 23, not "25"`,
		"12:60": "the minute must", "60": "the minute must", "12:": "the minute must", "12:5,": "the minute must", "mon tue": "the minute must",
		"12:00:61": "the second must", "1:2:3:4": "the second must",
		"13-1": "the month must", "*-jan-1": "the month must", "2-32": "the day of month must", "*-L": "the day of month must",
		"1900-1-1": "the year must", "2300-1-1": "the year must",
		"": "is empty", "  ": "is empty",
		"noon": "day of the week", "mon..": "day of the week", "daily 02:30": "day of the week", "Daily": "day of the week", "every 5 minute": "day of the week",
		"fri..mon": "ends before it starts", "sun..tue": "ends before it starts", "17..8:00": "write 17..23,0..8",
		"02:30 mon": "days come first", "0 2 * * sun": "days come first", "02:30 utc": "days come first", "mon, tue": "day of the week",
		"*/0": "the step of the minute", "*/x": "the step of the minute", "*/90:30": "repeat interval for the hour",
		"mon-fri": "two dots", "8-17:00": "two dots", "2026-2-3-4": "two dots", "12:+5": "not a valid minute", "?:00": "not a valid hour", "*-0/2": "not a valid day",
	} {
		require.ErrorContains(t, cron.CheckJobEvent(wrong), why, wrong)
	}
}

func FuzzSchedule(f *testing.F) {
	for _, seed := range []string{"mon..fri 02:30", "*/15", "25:99", "", "2026-1-1 0:0", "\x00", "..", "/", ":::", "UTC", "-"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if cron.CheckJobEvent(text) == nil {
			require.NoError(t, cron.CheckJobEvent(" "+text+"\t"), "space around it means nothing")
		}
	})
}
