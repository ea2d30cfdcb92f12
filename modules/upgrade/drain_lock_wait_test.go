package upgrade

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestALockIsAwaitedAsLongAsTheWindowAllows(t *testing.T) {
	for _, c := range []struct {
		set         *time.Duration
		spare, want time.Duration
	}{
		{nil, 3 * time.Hour, 3 * time.Hour},
		{nil, time.Minute, 30 * time.Minute},
		{nil, -time.Hour, 30 * time.Minute},
		{new(5 * time.Minute), 3 * time.Hour, 5 * time.Minute},
		{new(time.Duration(0)), 3 * time.Hour, 0},
		{new(5 * time.Hour), time.Hour, 5 * time.Hour},
	} {
		require.Equal(t, c.want, drainArgs{Lock: c.set}.lockWait(&testkit.Target{Spare: c.spare}))
	}
}

// A job holds no lock between two guests, or while its hook script runs.
func TestADrainWaitsForABackupJobThatHoldsNoLock(t *testing.T) {
	t.Parallel()
	for src, waits := range map[string]bool{``: true, `lock_timeout = "10m"`: false} {
		synctest.Test(t, func(t *testing.T) {
			tgt := drainLab(t, nil)
			addGuest(t, tgt, "pve2", onSAN(100))
			tgt.Must("pve2", "pvesm status --storage local || pvesm add dir local --path /var/lib/vz --content backup")
			tgt.BeginBackup("pve2", 100, "20m")
			tgt.Must("pve2", "qm unlock 100")
			_, err := tgt.Plan(drainModule(), src)
			if waits {
				require.NoError(t, err)
			} else {
				require.ErrorAs(t, err, new(module.Refusals))
			}
		})
	}
}
