package held

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

// As 42e63911 stores it.
func TestStoredClusterStop(t *testing.T) {
	target := storedkit.NewHost(t, storedkit.Files{"/var/lib/pxrun/cluster-stop": `
1795309323 flag noout open
1795309323 ha vm:100 open
1795309323 ha-off pve1 open
1795309323 onboot vm:101 open
1795309323 onboot vm:102 open
1795309323 stopped pve1 open

1795309323 onboot vm:102 done
`}).Target()
	target.In = &inventory.Cluster{Name: "lab", Nodes: []string{"pve1"}}
	all, err := read(t.Context(), target)
	require.NoError(t, err)
	want := []Thing{Flag("noout", ""), HAState("vm:100"), HAServices("pve1"), Onboot("vm:101"), Node("pve1")}
	require.Len(t, all, len(want))
	for _, thing := range want {
		require.Contains(t, all[thing], "2026-11-22 01:02 UTC", thing)
	}
}
