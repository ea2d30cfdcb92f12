package failures_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestTheLabStartsNoGuestWithoutItsDisk(t *testing.T) {
	labkit.SkipIfQuick(t)
	c := &cluster{pve: pve9, links: 1, nfsHost: "nas", monitors: []string{"pve1"}, poolSize: 3}
	for _, name := range []string{"pve1", "pve2", "pve3"} {
		c.nodes = append(c.nodes, node{name: name, votes: 1, memoryGiB: 16, osd: true})
	}
	for i, storage := range []string{"san", "local", "tank", "local-lvm", "pool"} {
		c.guests = append(c.guests, tenant{id: 100 + i, kind: "vm", node: "pve1", storage: storage, memoryGiB: 1, ha: true})
	}
	// HA recovers this guest to pve2. It cannot be relocated from there to its replica, because pve2 has no volume to send.
	c.guests[2].replicas = []string{"pve3"}
	c.guests[2].maxRelocate = 1
	synctest.Test(t, func(t *testing.T) {
		withoutFirstNode := c.causeFailure(t, c.failures()[0])
		require.Equal(t, map[int]string{100: "pve2"}, withoutFirstNode.places)
	})
}
