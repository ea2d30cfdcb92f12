package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestTheProbeOfVersionsAgreesWithTheWholeProbe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 1, nil)
		tgt.Must("pve1", "apt-mark hold corosync")
		conn, err := tgt.Conn(t.Context(), "pve1")
		require.NoError(t, err)
		results, err := conn.Batch(t.Context(), []transport.Command{packages.Probe(), packages.VersionsProbe()})
		require.NoError(t, err)
		whole, err := packages.Read(results[0])
		require.NoError(t, err)
		part, err := packages.ReadVersions(results[1])
		require.NoError(t, err)
		require.Equal(t, whole.Versions, part.Versions)
		require.Equal(t, []string{"corosync"}, part.Held)
	})
}
