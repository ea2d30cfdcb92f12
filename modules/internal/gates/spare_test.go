package gates

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/stretchr/testify/require"
)

func TestANodeBesideASpareNeedsItsQDevice(t *testing.T) {
	f := cluster(2, 1, nil)
	refuses := func(o Options) bool { return len(Judge(f, o).Refusals("")) > 0 }
	reboot := Options{Only: []string{Quorum}}
	upgrade := Options{Only: []string{}, StaysUp: true, StopsQDevice: true}
	f.HA.Resources = []ha.Resource{{SID: "vm:100"}}
	require.False(t, refuses(upgrade), "the other node votes")

	gone(&f, 1)
	f.spares = []string{"pve1"}
	require.False(t, refuses(reboot))
	require.True(t, refuses(upgrade))

	f.HA.Resources = nil
	require.False(t, refuses(upgrade), "no watchdog is armed")
	reboot.Outage.Arbiter = "vm 100"
	require.True(t, refuses(reboot), "the QDevice goes down with the node")
}
