package event

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReleasedHostsAreStoredAsAnArray(t *testing.T) {
	for text, names := range map[string][]string{
		`{"block":"b","reason":"r"}`:                            nil,
		`{"block":"b","reason":"r","releases":["pve1"]}`:        {"pve1"},
		`{"block":"b","reason":"r","releases":["pve2","pve1"]}`: {"pve2", "pve1"},
	} {
		var read Paused
		require.NoError(t, json.Unmarshal([]byte(text), &read))
		require.Equal(t, names, read.Releases)
		written, err := json.Marshal(Paused{Block: "b", Reason: "r", Releases: names})
		require.NoError(t, err)
		require.JSONEq(t, text, string(written))
	}
}
