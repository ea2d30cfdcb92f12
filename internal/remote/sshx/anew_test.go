package sshx

import (
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

func TestDialAnewSharesNoConnectionToANode(t *testing.T) {
	for cluster, logins := range map[string]int{"": 1, "lab": 3} {
		bastion, target := newServer(t).serve(), newServer(t).serve()
		hop, h := bastion.host(), target.host()
		hop.Name, hop.Cluster, h.SSH.Jump = "hop", cluster, []string{"hop"}
		d := dialer(t, Config{Site: &inventory.Site{Hosts: []inventory.Host{hop}}}, bastion, target)
		old := connectTo(t, d, h)
		echo := transport.Command{Argv: []string{"echo", "in"}}
		for range 2 {
			c, err := d.DialAnew(t.Context(), h, "")
			require.NoError(t, err)
			result, err := c.Run(t.Context(), echo)
			require.NoError(t, err)
			require.Equal(t, "in", result.Out())
			require.NoError(t, c.Close())
		}
		require.Equal(t, "in", run(t, old, echo).Out())
		require.EqualValues(t, logins, bastion.connections.Load(), "jump host of cluster %q", cluster)
	}
}
