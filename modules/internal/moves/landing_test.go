package moves

import (
	"context"
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

// cutWait checks twice, and loses the target's second answer.
type cutWait struct {
	module.Target
	cluster *canned.Cluster
}

func (w cutWait) WaitFor(ctx context.Context, c module.Condition) error {
	first := c.Check(ctx)
	canned.Silent("pve2")(w.cluster)
	return errors.Join(first, c.Check(ctx))
}

func TestALostReadDoesNotHideAFailedStart(t *testing.T) {
	c := canned.New(t, canned.Guest(100, "pve2"))
	m := Move{Guest: guest.Guest{ID: 100, Kind: guest.VM, Node: "pve1"}, Move: guest.Move{Target: "pve2"}, Actor: "pve1", running: true}
	err := m.settle(t.Context(), cutWait{c.Target, c}, errors.New("start failed"))
	require.ErrorContains(t, err, "but is not running there")
	require.True(t, m.DownOnTarget)
}
