package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheEarliestLimitCounts(t *testing.T) {
	midnight := time.Date(2026, time.March, 1, 0, 0, 0, 0, time.UTC)
	at := func(hour int) time.Time { return midnight.Add(time.Duration(hour) * time.Hour) }
	hours := &Hours{From: time.Hour, To: 5 * time.Hour, Location: time.UTC}
	for name, c := range map[string]struct {
		block              Rolling
		scheduleEnds, want time.Time
	}{
		"no limit":            {},
		"only a schedule":     {Rolling{}, at(6), at(6)},
		"only hours":          {Rolling{Hours: hours}, time.Time{}, at(5)},
		"the schedule first":  {Rolling{Hours: hours, StopAfter: 8 * time.Hour}, at(4), at(4)},
		"the hours first":     {Rolling{Hours: hours, StopAfter: 8 * time.Hour}, at(6), at(5)},
		"stop_after is first": {Rolling{Hours: hours, StopAfter: 2 * time.Hour}, at(6), at(3)},
	} {
		p := rollingSnapshot{block: &c.block, began: at(1), now: at(2), scheduleEnds: c.scheduleEnds}
		require.Equal(t, c.want, p.earliestLimit().UTC(), name)
	}
}
