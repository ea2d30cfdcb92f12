package guest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConnectionsNeedSupportOnBothNodes(t *testing.T) {
	g := Guest{Node: "a", Cards: cardsOf(map[string]string{"net0": "virtio=BC:24:11:00:00:01,bridge=vmbr0,firewall=1"})}
	for versions, want := range map[[2]string]bool{{"9.1.2", "9.2.6"}: true, {"8.4.5", "9.2.6"}: false, {"9.2.6", "9.0.25"}: false, {"9.2.6", ""}: false} {
		s := Site{Nodes: map[string]*Node{"a": {Server: versions[0]}, "b": {Server: versions[1]}}}
		require.Equal(t, want, s.CarriesConnections(g, "b"), versions)
	}
}
