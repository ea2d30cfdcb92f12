package guest

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestAMoveThatTiesAGuestToItsNodeWarns(t *testing.T) {
	t.Parallel()
	managed := guest.Guest{Managed: guest.Managed{State: "started"}}
	replicated := guest.Guest{Jobs: []guest.Job{{Target: "pve2"}}}
	for _, c := range []struct {
		guest    guest.Guest
		from, to string
		warnings int
	}{
		{managed, "rbd", "lvmthin", 1},
		{managed, "rbd", "nfs", 0},
		{managed, "dir", "lvmthin", 0},
		{guest.Guest{}, "rbd", "lvmthin", 0},
		{replicated, "zfspool", "lvmthin", 1},
		{replicated, "zfspool", "zfspool", 0},
		{replicated, "zfspool", "rbd", 0},
	} {
		m := driveMove{guest: c.guest, drive: guest.Volume{Replicate: true}, from: config.Section{Type: c.from}, to: config.Section{Type: c.to}}
		require.Len(t, m.warnings(), c.warnings, "%+v", c)
	}
}
