package gates_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

func TestAnIncompleteAnswerClosesTheGateUntilItIsReadAgain(t *testing.T) {
	for _, guests := range []canned.Fact{canned.Guest(100, "pve2", "scsi0: /mnt/share/disk.raw"), canned.Unread("configs")} {
		target := canned.New(t, guests, canned.Running(100), canned.Exits(`^pve2: # locate the servers`, 137, "", "")).Target
		reboot := gates.Options{GoesDown: true, NoCeph: true, Only: []string{infra.Check}}
		verdicts := gates.Look(t.Context(), target, "pve1", reboot).Verdicts
		require.Len(t, verdicts, 1)
		require.Equal(t, "infrastructure:pve2:unlocated", verdicts[0].Fault.Name())
		require.True(t, verdicts[0].Stops())
		require.False(t, verdicts[0].Lasting)
	}
}
