package guest

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/stretchr/testify/require"
)

func TestABridgeNoteLeavesASavedPlanValid(t *testing.T) {
	plain := step{guest: guest.Guest{ID: 100, Node: "pve1"}, Move: guest.Move{Target: "pve2"}}
	noted := plain
	noted.Notes = []guest.Reason{{Code: guest.PrivateBridge, Saw: "no ports"}}
	w := &world{View: &members.View{}, Site: &guest.Site{}}
	changes := w.changes([]step{plain, noted}, migrateArgs{}, nil)
	require.Equal(t, changes[0].After, changes[1].After)
	require.Len(t, changes[1].Impact.Warnings, 1)
}
