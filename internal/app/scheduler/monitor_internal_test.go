package scheduler

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

func TestStoredMonitor(t *testing.T) {
	const text = `{"timing":" UTC a false","settled":"2027-01-10T01:00:00Z","settings":"0a1b","claimed":true,
		"soak":{"until":"2027-01-11T13:00:00Z",
		"routine_since":"2027-01-10T02:00:00Z","message":"soak@weekly.a/0011","board":"weekly.b","final":true}}`
	var c cursor
	require.NoError(t, json.Unmarshal([]byte(text), &c))
	storedkit.Kept(t, text, c)
}
