package explain

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestABrokenGuestToolHasItsOwnRisk(t *testing.T) {
	for _, name := range []string{"function:pve1:pct", "function:*:pct", "function:pve1:qm"} {
		require.Contains(t, Risk(name), "stay down", name)
	}
	require.NotContains(t, Risk("function:pve1:api"), "stay down")
}
