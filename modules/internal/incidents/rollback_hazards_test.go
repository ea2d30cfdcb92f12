package incidents

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredHazardsOfARollback(t *testing.T) {
	r, err := parse([]byte(`{"format":1,"run":"r","mark":{"nodes":{"pve1":{"boot":"b"}}},"update":{"hazards":["pve1"]}}`))
	require.NoError(t, err)
	require.True(t, r.hasHazardOn("pve1"))
	require.False(t, r.hasHazardOn("pve2"))
}
