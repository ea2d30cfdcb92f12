package ha

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As 245a9dc stores them.
func TestStoredGroups(t *testing.T) {
	const text = `[{"name":"near","nodes":{"pve1":2,"pve2":0},"restricted":true,"nofailback":true,"comment":"rack 1",
		"resources":["vm:100"]}]`
	host := storedkit.NewHost(t, storedkit.Files{"/etc/pve/priv/pxrun-ha-groups.json": text})
	groups, err := readSavedGroups(t.Context(), host.Target(), "pve1")
	require.NoError(t, err)
	storedkit.Kept(t, text, groups)
}
