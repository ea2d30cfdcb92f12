package pkgarchive

import (
	"path"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/require"
)

// The upgrade needs 1000 MiB, its package takes 10, and each record 100.
func TestSecure(t *testing.T) {
	for name, c := range map[string]struct {
		history          string
		free             int64
		number           int
		dropped, evicted string
		lost             bool
	}{
		"the first":                   {free: 2000, number: 1},
		"the fourth":                  {history: "A:x2 B:x3 C:x4", free: 2000, number: 4, dropped: "1"},
		"after one never installed":   {history: "A:x2 B:x3 C?:x4", free: 2000, number: 3, dropped: "x_1.deb.sum x_1.deb x_1.deb.local"},
		"an old one makes way":        {history: "A:x2 B:x3", free: 1010, number: 3, evicted: "A"},
		"the last one does not":       {history: "A:x2", free: 1010, number: 2, lost: true},
		"unless the upgrade needs it": {history: "A:x2", free: 950, number: 2, evicted: "A", lost: true},
	} {
		h := history(c.history)
		h.free, h.installed["y"] = c.free<<20, Package{Version: "1", size: 10 << 20}
		upgrade := packages.Simulation{Installs: []packages.Change{{Name: "y", From: "1", To: "2"}}}
		k := h.PlanArchive(packages.State{Upgrade: upgrade}, 1000<<20)
		require.Equal(t, c.number, k.record.Number, name)
		require.Equal(t, c.dropped, strings.Join(lists.Map(k.dropped, path.Base), " "), name)
		require.Equal(t, c.evicted, strings.Join(k.Evicted, " "), name)
		require.Equal(t, c.lost, !k.AllowsRollback(), name)
	}
}
