package cluster

import (
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestWhatTheCheckOfARunningClusterMeansInARecovery(t *testing.T) {
	joins := canned.Declared(nodeJoin(), "members", "")
	for name, c := range map[string]struct {
		given   canned.Fact
		want    string
		lenient bool
	}{
		"no recovery":               {joins, "running", false},
		"the site forms a cluster":  {canned.All(joins, canned.InRecovery), "forming", true},
		"the site forms no cluster": {canned.InRecovery, "running", true},
	} {
		args, harmless := preflightArgs{For: "running"}.inRecovery(canned.New(t, c.given).Target)
		require.Equal(t, c.want, args.For, name)
		require.Equal(t, c.lenient, slices.Contains(harmless, checkStorages), name)
		require.NotContains(t, harmless, checkGuests, name)
	}
}
