package rolling

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestStoppedGuestsNeedNoMemoryAfterARestart(t *testing.T) {
	prove := func(onboot bool, reboot Need) (headroom int64, warnings string) {
		w := newWorld("pve1", "pve2", "pve3")
		w.guest(100, "pve1", 8*gib, func(g *guest.Guest) { g.OnBoot = onboot })
		delete(w.s.Site.Nodes["pve1"].Running, 100)
		w.node("pve1").Canary, w.node("pve1").Work.Reboot = true, reboot
		p := w.prove()
		require.Equal(t, "pve1", p.Rounds[1].Headroom[0].Node)
		return p.Rounds[1].Headroom[0].Bytes, strings.Join(p.Warnings, "\n")
	}
	all, warnings := prove(false, Yes)
	require.Empty(t, warnings)

	left, warnings := prove(true, Perhaps)
	require.Equal(t, all, left)
	require.Contains(t, warnings, "vm 100")

	left, warnings = prove(true, No)
	require.Equal(t, all, left)
	require.Empty(t, warnings)
}
