package upgrade

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/stretchr/testify/require"
)

func TestWhichNodeIsYetToBeProved(t *testing.T) {
	t.Parallel()
	type all = []*ledger
	turn := func(node, run string, since int64) *ledger { return &ledger{Node: node, Run: run, Since: since} }
	old := all{turn("c", "last week", 1)}
	for name, c := range map[string]struct {
		turns   drainHistory
		node    string
		opening bool
	}{
		"nothing is done":         {drainHistory{waiting: old}, "", true},
		"the first is done":       {drainHistory{finished: all{turn("a", "now", 9), old[0]}}, "a", false},
		"the second is done":      {drainHistory{finished: all{turn("a", "now", 8), turn("b", "now", 9)}}, "", false},
		"one last night":          {drainHistory{finished: all{turn("a", "mon", 5)}, waiting: old}, "a", true},
		"the second was reverted": {drainHistory{finished: all{turn("a", "mon", 5)}, waiting: all{turn("b", "mon", 6)}}, "a", true},
		"two last night":          {drainHistory{finished: all{turn("a", "mon", 5), turn("b", "mon", 6)}}, "", true},
		"one each night":          {drainHistory{finished: all{turn("a", "mon", 5), turn("b", "tue", 6)}, waiting: old}, "", true},
		"one by --limit":          {drainHistory{outside: all{turn("a", "mon", 5), old[0]}}, "a", true},
		"the first by --limit":    {drainHistory{outside: all{turn("a", "last week", 2), old[0]}}, "", true},
	} {
		node, opening := c.turns.pendingCanary("now")
		require.Equal(t, c.node, node, name)
		require.Equal(t, c.opening, opening, name)
	}
}

func TestGuestsThatRanOnOrArePausedProveNothing(t *testing.T) {
	t.Parallel()
	site := &guest.Site{Guests: []guest.Guest{{ID: 102, Kind: guest.VM, Status: "paused"}}}
	turn := &ledger{Since: 9000, Guests: []ledgerGuest{{SID: "vm:100", Fate: rolling.Stays}, {SID: "ct:101", Fate: rolling.Stays}}}
	u := guest.Uptimes{
		Now:     time.Unix(10000, 0),
		Running: map[int]guest.Kind{100: guest.VM, 101: guest.CT, 102: guest.VM},
		Ages:    map[int]time.Duration{100: time.Hour, 101: time.Minute},
	}
	require.Equal(t, []rolling.Witness{{Guest: "ct 101", Kind: guest.CT, Seconds: 60}}, canaryGuestsOf(u, site, turn))
}
