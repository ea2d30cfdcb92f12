package cron_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/cron"
	"github.com/stretchr/testify/require"
)

func TestLongestGap(t *testing.T) {
	for schedule, days := range map[string]int{
		"": 1, "*/30": 1, "2,22:30 UTC": 1, "*-*-* 02:00": 1, "daily": 1, "mon..fri,sat,sun": 1, "weekly": 7, "mon..fri 00:00": 7,
		"sat *-1..7 15:00": 35, "monthly": 35, "*-31": 62, "semi-annually": 366, "01-01": 366,
	} {
		require.Equal(t, time.Duration(days)*24*time.Hour, cron.LongestGap(schedule), schedule)
	}
}
