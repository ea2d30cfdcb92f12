package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestARebootAsksOnlyTheGatesOfRunningGuests(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		for id, node := range map[int]string{101: "pve1", 102: "pve2"} {
			spec := onSAN(id)
			spec.Tags, spec.Running = []string{"db"}, node == "pve1"
			addGuest(t, tgt, node, spec)
		}
		tgt.SiteGates = dbGate(errGateClosed)
		require.NoError(t, askGatesBeforeReboot(t.Context(), tgt, "pve2"))
		tgt.Must("pve2", "qm start 102")
		require.ErrorIs(t, askGatesBeforeReboot(t.Context(), tgt, "pve2"), errGateClosed)
	})
}
