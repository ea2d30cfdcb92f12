package upgrade

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestAStartThatOutlastsItsLimitFails(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		tgt.Must("pve2", `mkdir -p /var/log/pve/tasks; printf 'UPID:pve2:00000001:00000001:%08X:vzstart:200:root@pam: 0\n' "$(date +%s)" >>/var/log/pve/tasks/index`)
		_, _, err := readDowntime(t.Context(), tgt, "ct:200", time.Time{}, 0, "pve2")
		require.NoError(t, err)
		began := tgt.Lab.Clock().Elapsed()
		_, _, err = readDowntime(t.Context(), tgt, "ct:200", time.Time{}, 3*time.Minute, "pve2")
		require.Error(t, err)
		require.Greater(t, tgt.Lab.Clock().Elapsed()-began, 2*time.Minute)
	})
}
