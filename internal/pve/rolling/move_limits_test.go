package rolling

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestOnlyAMigrationBeyondItsLimitIsOverlong(t *testing.T) {
	plans := []Plan{{ID: 100, Kind: guest.VM, Fate: Moves, Seconds: 3599}, {ID: 101, Kind: guest.VM, Fate: Moves, Seconds: 7200}}
	p := Proof{Rounds: []Round{{Steps: []Step{{Guests: plans}, {Guests: plans}}}}}
	hour := func(string) time.Duration { return time.Hour }
	p.ReviewMoveLimits(hour, checks.PolicyOf(checks.FromFlags([]string{"time_limit:vm101"}), ""))
	require.Empty(t, p.Overlong)
	p.ReviewMoveLimits(hour, checks.PolicyOf(nil, ""))
	require.Len(t, p.Overlong, 1)
	require.Equal(t, "time_limit:vm101", p.Overlong[0].Name)
}
