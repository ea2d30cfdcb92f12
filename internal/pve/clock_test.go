package pve_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestSkewsAreWhatTheReadingsProve(t *testing.T) {
	now := time.Unix(1000, 0)
	require.Equal(t, []pve.Skew{
		{Node: "right", Reference: "right"},
		{Node: "ahead", Reference: "right", Ahead: 4 * time.Second},
		{Node: "behind", Reference: "right", Ahead: -5 * time.Second},
		{Node: "slow", Reference: "right"},
		{Node: "asked late", Reference: "right"},
	}, pve.Skews([]pve.ClockReading{
		pve.NewClockReading("right", now, 0, 0),
		pve.NewClockReading("ahead", now.Add(5*time.Second), 0, time.Second),
		pve.NewClockReading("behind", now.Add(-5*time.Second), 0, time.Second),
		pve.NewClockReading("slow", now.Add(20*time.Second), 0, 25*time.Second),
		pve.NewClockReading("asked late", now.Add(time.Minute), time.Minute, time.Minute),
	}))
	require.Empty(t, pve.Skews(nil))
}

func TestParseUnixTime(t *testing.T) {
	for text, c := range map[string]struct {
		want  time.Time
		valid bool
	}{
		"12":            {time.Unix(12, 0), true},
		"12.5":          {time.Unix(12, 500_000_000), true},
		"12.0000000019": {time.Unix(12, 1), true},
		"12.N":          {time.Unix(12, 0), false},
		"12.-5":         {time.Unix(12, 0), false},
		"":              {},
		"date: error":   {},
	} {
		got, err := pve.ParseUnixTime(text)
		require.Equal(t, c.want, got, text)
		require.Equal(t, c.valid, err == nil, text)
	}
}
