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

func TestAnAcceptanceThatInstallsUpdatesHasItsOwnRisk(t *testing.T) {
	unpatched := Risk("patching:vm105:no_agent")
	require.Equal(t, unpatched, Risk("patching:ct101:kept_back"))
	for _, reason := range []string{"no_snapshot", "dead_repository", "unfinished"} {
		require.Contains(t, Risk("patching:ct101:"+reason), reason)
		require.NotContains(t, unpatched, reason)
	}
}
