package webhook

import (
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As 486186e stores them.
func TestStoredDeliveries(t *testing.T) {
	const text = `[{"commit":"2c3d","received":"2026-11-22T02:00:00Z","state":"pending","settled":false},
		{"commit":"0a1b","received":"2026-11-22T01:00:00Z","state":"started","reason":"it has changes",
		"plan":"01PLAN","run":"01RUN","settled":true}]`
	h, err := openHistory(filepath.Join(storedkit.Folder(t, storedkit.Files{"hook.json": text}), "hook.json"))
	require.NoError(t, err)
	storedkit.Kept(t, text, h.list())
	require.Len(t, h.pending(), 1)
}
