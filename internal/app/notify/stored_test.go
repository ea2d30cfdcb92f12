package notify

import (
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As 8a5574f7 stores it.
func TestStoredOutbox(t *testing.T) {
	const text = `{"waiting":[{"id":"01RUN/end","to":"ops","moment":"failure","subject":"site failed","body":"on pve1",
		"created":"2026-11-22T01:02:03Z","expires":"2026-11-23T01:00:00Z","tries":2,"error":"no route",
		"held":"2026-11-22T01:03:00Z","by":"ann@desk","retry":"2026-11-22T01:04:00Z"}],
		"sent":{"01RUN/start ops":"2026-11-29T01:00:00Z"},"look":"2026-11-22T01:04:00Z"}`
	box, err := readFile(filepath.Join(storedkit.Folder(t, storedkit.Files{"box.json": text}), "box.json"))
	require.NoError(t, err)
	storedkit.Kept(t, text, box)
}
