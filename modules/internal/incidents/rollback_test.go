package incidents

import (
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/stretchr/testify/require"
)

func storedUpdate(t *testing.T) update {
	t.Helper()
	r, err := parse([]byte(`{"format":1,"run":"R","mark":{"nodes":{"pve1":{"at":"2026-03-01T02:00:00Z","boot":"b"}}},
"update":{"ahead":["pve1","pve2"],"out":["pve2"],"kinds":["crash"],"open":[
{"name":"crash:pve1:vm104","kind":"crash","node":"pve1","way_back":true},{"name":"boot:pve3","kind":"boot","node":"pve3"}]}}`))
	require.NoError(t, err)
	return *r.Update
}

func TestStoredRollback(t *testing.T) {
	u := storedUpdate(t)
	require.True(t, incident.CanRollBack(u.Open))
	left := func(back ...string) []string {
		return names(u.remaining(func(node string) bool { return slices.Contains(back, node) }))
	}
	require.Equal(t, []string{"crash:pve1:vm104", "boot:pve3"}, left("pve2"))
	require.Equal(t, []string{"boot:pve3"}, left("pve1"))
	require.Empty(t, left("pve1", "pve2"))
}

func TestWhatTheUpdateExplainsDuringItsRollback(t *testing.T) {
	for name, tt := range map[string]struct {
		kind incident.Kind
		node string
		want bool
	}{
		"its symptom again":        {incident.Crash, "pve1", true},
		"another symptom":          {incident.Boot, "pve1", false},
		"the node that is out":     {incident.Daemon, "pve2", true},
		"that node's silence":      {incident.Unread, "pve2", false},
		"a node that never had it": {incident.Crash, "pve3", false},
	} {
		require.Equal(t, tt.want, storedUpdate(t).explains(incident.Incident{Kind: tt.kind, Node: tt.node}), name)
	}
}
