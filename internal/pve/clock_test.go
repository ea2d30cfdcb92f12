package pve_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestSkewsAreWhatTheReadingsProve(t *testing.T) {
	now := time.Unix(1000, 0)
	found := pve.SkewFindings([]pve.ClockReading{
		pve.NewClockReading("right", now, 0, 0),
		pve.NewClockReading("ahead", now.Add(5*time.Second), 0, time.Second),
		pve.NewClockReading("behind", now.Add(-5*time.Second), 0, time.Second),
		pve.NewClockReading("slow", now.Add(20*time.Second), 0, 25*time.Second),
		pve.NewClockReading("asked late", now.Add(time.Minute), time.Minute, time.Minute),
	}, 0)
	require.Equal(t, []string{"the clock of ahead is 4s ahead of the clock of right", "the clock of behind is 5s behind the clock of right"},
		lists.Map(found, func(f pve.Finding) string { return f.Saw }))
	require.Empty(t, pve.SkewFindings(nil, 0))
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

func TestSkewFindings(t *testing.T) {
	read := func(node string, offset, took time.Duration) pve.ClockReading {
		return pve.NewClockReading(node, time.Unix(1000, 0).Add(offset+took/2), 0, took)
	}
	right := []pve.ClockReading{read("pve1", 0, 0), read("pve2", 0, 0)}
	for name, test := range map[string]struct {
		third pve.ClockReading
		want  []string
	}{
		"at the limit":                 {read("pve3", 2*time.Second, 0), nil},
		"just beyond the limit":        {read("pve3", 2*time.Second+time.Millisecond, 0), []string{"time:pve3+apart"}},
		"behind":                       {read("pve3", -time.Minute, 0), []string{"time:pve3+apart"}},
		"a slow answer proves nothing": {read("pve3", 5*time.Second, 10*time.Second), nil},
	} {
		require.Equal(t, test.want, problemNames(pve.SkewFindings(append(right[:2:2], test.third), 2*time.Second)), name)
	}

	pair := []pve.ClockReading{right[0], read("pve2", time.Minute, 0)}
	other := checks.Acceptance{Name: "time:pve1+apart"}
	require.True(t, other.Covers(pve.SkewFindings(pair, time.Second)[0].Problem()), "of two clocks, either may be wrong")
	require.False(t, other.Covers(pve.SkewFindings(append(pair, read("pve3", 0, 0)), time.Second)[0].Problem()))
}

func TestClockFindings(t *testing.T) {
	for name, test := range map[string]struct {
		tracking *pve.Tracking
		want     []string
	}{
		"no chrony":        {nil, nil},
		"at the limit":     {&pve.Tracking{Synced: true, Offset: pve.MaxClockOffset}, nil},
		"behind":           {&pve.Tracking{Synced: true, Offset: -time.Second}, []string{"time:pve1"}},
		"far ahead":        {&pve.Tracking{Synced: true, Offset: time.Minute}, []string{"time:pve1+apart"}},
		"not synchronised": {&pve.Tracking{}, []string{"time:pve1"}},
	} {
		s := pve.NodeState{Host: "pve1", Tracking: test.tracking}
		require.Equal(t, test.want, problemNames(s.ClockFindings(pve.MaxClockOffset)), name)
	}
}

func problemNames(found []pve.Finding) []string {
	return lists.Map(found, func(f pve.Finding) string { return f.Problem().Name() })
}
