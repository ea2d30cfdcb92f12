package salvage

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredReport(t *testing.T) {
	const stored = `{"guests":[{"id":210,"name":"X","state":"stopped","node":"pve1","why":"X",
		"next":[{"text":"X","command":"X","node":"pve1"}]}],"unread":"X",
		"left_out":[{"subject":"X","hosts":["pve1"],"why":"X"}],"again":{"text":"X","command":"X"},"by_hand":[{"text":"X"}]}`
	var report Report
	require.NoError(t, json.Unmarshal([]byte(stored), &report))
	written, err := json.Marshal(report)
	require.NoError(t, err)
	require.JSONEq(t, stored, string(written))
}
