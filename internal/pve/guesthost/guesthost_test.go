package guesthost

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestAVMWithoutAnAgentGetsTheCommandToEnableIt(t *testing.T) {
	var d guest.Detail
	d.Kind, d.ID, d.Node = guest.VM, 102, "pve3"
	_, err := devicesOf(t.Context(), nil, d)
	require.Contains(t, missingGuestHint(d, err), "on pve3: qm set 102 --agent 1 && qm reboot 102")
}
