package controller

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestStoredAcceptedNames(t *testing.T) {
	stored := []byte(`{"accept":["links:pve2:1","zfs:*"]}`)
	var m journal.Meta
	require.NoError(t, json.Unmarshal(stored, &m))
	fromNodes := localized(exported(m, func(text string) string { return text }), nil, nil)
	require.Equal(t, []string{"links:pve2:1", "time:pve1"}, Request{Accept: []string{"time:pve1"}}.resuming(fromNodes).Accept)

	saved := SavedPlan{plan: &engine.Plan{}}
	require.NoError(t, json.Unmarshal(stored, &saved))
	require.Equal(t, m.Accept, saved.Request(Request{}).Accept)
	require.Equal(t, "Planned with: --accept links:pve2:1 --accept 'zfs:*'\n", saved.describe())
}
