package report

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestMergedRefusalsKeepEachGuestsFix(t *testing.T) {
	merged := mergeGuests([]*module.Refusal{
		{Guest: "vm 100", Saw: "vm 100: an ISO", Fix: "qm set 100 --ide2 none"},
		{Guest: "vm 101", Saw: "vm 101: an ISO", Fix: "qm set 101 --ide2 none"},
	})
	require.Len(t, merged, 1)
	require.Equal(t, "qm set 100 --ide2 none\nqm set 101 --ide2 none", merged[0].Fix)
}

func TestAFailedReleaseIsRepeatedForItsHosts(t *testing.T) {
	require.Equal(t, "pxrun release pve2", releaseAgain([]module.Undo{{Host: "pve1", About: "pve2"}, {Host: "pve2"}}))
}
