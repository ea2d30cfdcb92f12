package offline_test

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/stretchr/testify/require"
)

func TestStoredSkipped(t *testing.T) {
	stored := []byte(`{"offline":[{"node":"pve5","problem":"offline:pve5","override":"accepted: saves power"}]}`)
	want := []offline.Skipped{{Node: "pve5", Problem: "offline:pve5", Override: "accepted: saves power"}}
	var plan engine.Plan
	require.NoError(t, json.Unmarshal(stored, &plan))
	require.Equal(t, want, plan.Offline)
	var summary event.Summary
	require.NoError(t, json.Unmarshal(stored, &summary))
	require.Equal(t, want, summary.Offline)
}
