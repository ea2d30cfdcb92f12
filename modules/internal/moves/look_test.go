package moves

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestAMoveReadsOnlyTheGuestsOfItsTwoNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 3, func(s *lab.Spec) {
			s.Hosts[0].Guests = []labguest.Spec{{ID: 100, Running: true}, {ID: 101, Running: true}, {ID: 102}, {ID: 103}, {ID: 104, Type: "lxc"}}
		})
		target.Form()
		target.Must("pve1", "qm migrate 101 pve2 --online --with-local-disks && qm migrate 102 pve3 && qm migrate 103 pve3")
		ctx := t.Context()
		whole, err := Again(ctx, target, "pve1", "pve1", "pve2")
		require.NoError(t, err)
		g, _ := whole.Guest(100)
		ids := func(s *guest.Site) []int { return lists.Map(s.Guests, func(g guest.Guest) int { return g.ID }) }

		m := Move{Guest: g, Move: guest.Move{Target: "pve2"}, Actor: "pve3"}
		route, err := m.readRoute(ctx, target)
		require.NoError(t, err)
		require.Equal(t, []int{100, 101, 104}, ids(route))
		require.Len(t, route.HA.Guests, 3, "the list of guests must show a config that was not read")
		found, _ := route.Guest(100)
		require.Equal(t, g, found)
		require.Positive(t, route.Committed("pve2"))
		require.Equal(t, whole.Committed("pve2"), route.Committed("pve2"))
		require.Equal(t, guest.CanMove(whole, g, "pve2", guest.Options{}), guest.CanMove(route, g, "pve2", guest.Options{}))

		m.Guest.ID = 102 // Somebody has moved it to a third node.
		route, err = m.readRoute(ctx, target)
		require.NoError(t, err)
		require.Equal(t, ids(whole), ids(route))
	})
}
