package fleet_test

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/stretchr/testify/require"
)

func logged(w *fleettest.World, host, lines string) string {
	r := w.Begin()
	r.Emit("greeting", host, event.Output{Line: lines})
	r.End(event.OK)
	return r.ID()
}

func TestLogWindowsJoinInBothDirections(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		const host = "../odd host"
		id := logged(w, host, "one\n\n"+strings.Repeat("€", 40)+"\ntwo")
		whole := must(w.Fleet.Log(id, host, 0, 0))
		require.Contains(t, whole.Text, "| two\n")
		for _, length := range []int64{5, 19, 50} {
			var forward, backward string
			for at := int64(0); at < whole.Size; {
				part := must(w.Fleet.Log(id, host, at, length))
				forward, at = forward+part.Text, part.To
			}
			for at := whole.Size; at > 0; {
				part := must(w.Fleet.LogBefore(id, host, at, length))
				backward, at = part.Text+backward, part.From
			}
			require.Equal(t, whole.Text, forward)
			require.Equal(t, whole.Text, backward)
		}
		require.Regexp(t, `^[0-9:.]{12} \| two\n$`, must(w.Fleet.Log(id, host, -1, 30)).Text)
		require.Empty(t, must(w.Fleet.Log(id, host, 1<<62, 0)).Text)
		require.ErrorIs(t, errorOf(w.Fleet.Log(id, "../stderr", 0, 0)), fleet.ErrNotFound)
	})
}

func TestGigabyteLogIsNeverReadWhole(t *testing.T) {
	bubble(t, func(t *testing.T, w *fleettest.World) {
		id := logged(w, "pve1", "one")
		require.NoError(t, os.Truncate(w.Store.LogFile(id, "pve1"), 1<<30))
		pass(0)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		require.EqualValues(t, 1<<30-1<<20, must(w.Fleet.Log(id, "pve1", -1, 1<<30)).From)
		runtime.ReadMemStats(&after)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(8<<20))
	})
}
