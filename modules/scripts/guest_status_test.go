package scripts

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestGuestsAreReadAtOnceWithoutWaitingForAnOfflineNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].Guests = []guest.Spec{{ID: 100}} })
		dialled := make(chan struct{})
		c := cluster{live: true, wanted: &inventory.Cluster{Nodes: []string{"pve1", "off"}}}
		c.connect = func(ctx context.Context, host string) (transport.Conn, error) {
			if host == "off" {
				close(dialled)
				<-ctx.Done()
				return nil, ctx.Err()
			}
			<-dialled // all nodes are asked before any has answered
			return target.Conn(ctx, host)
		}
		guests, err := c.Guests(t.Context())
		require.NoError(t, err)
		require.Len(t, guests, 1)
	})
}

func TestRunbookSeesTheGuestItHasJustStartedOrStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].Guests = []guest.Spec{{ID: 100}} })
		for _, step := range [][2]string{{"qm start 100", "running"}, {"qm stop 100", "stopped"}} {
			target.Must("pve1", step[0])
			guests, err := Runbook(target, nil, false).Cluster.Guests(t.Context())
			require.NoError(t, err)
			require.EqualValues(t, step[1], guests[0]["status"])
			target.Eventually("pve1", "grep -q :"+step[1]+": /etc/pve/.rrd")
		}
	})
}
