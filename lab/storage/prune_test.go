package storage

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/stretchr/testify/require"
)

func TestEachRuleKeepsPeriodsThatEarlierRulesDoNotCover(t *testing.T) {
	at := func(day, hour int) int64 { return time.Date(2026, time.March, day, hour, 0, 0, 0, time.UTC).Unix() }
	for rule, want := range map[string][]int64{
		"":                           nil,
		"keep-all=1":                 nil,
		"keep-last=3":                {at(8, 2), at(7, 2)},
		"keep-daily=2":               {at(10, 2), at(8, 2), at(7, 2)},
		"keep-last=1,keep-daily=2":   {at(10, 2), at(7, 2)},
		"keep-daily=1,keep-weekly=1": {at(10, 2), at(9, 2), at(7, 2)}, // the 9th is a Monday
	} {
		times := []int64{at(7, 2), at(8, 2), at(9, 2), at(10, 2), at(10, 14)}
		require.Equal(t, want, retention(pvecfg.Properties(rule)).expired(times), rule)
	}
}
