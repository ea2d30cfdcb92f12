package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/require"
)

func TestThePlanOfADrainAllowsForAnEarlierRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		addGuest(t, tgt, "pve1", onSAN(101))
		tgt.Must("pve1", "ha-manager add 100 --state started")
		tgt.Eventually("pve1", "ha-manager status | grep -q ':100 (pve2, started)'")
		tgt.Converge(drainModule(), "")
		released, err := tgt.Plan(release(), "")
		require.NoError(t, err)
		for _, c := range released {
			tgt.Earlier = append(tgt.Earlier, traits.Planned("release", 0, c))
		}
		tgt.Of, _ = tgt.Whole.Host("pve1")
		tgt.All = nil

		_, err = tgt.Plan(drainModule(), "")
		require.Error(t, err, "the run checks the real state")

		tgt.RunID = ""
		changes, err := tgt.Plan(drainModule(), "")
		require.NoError(t, err)
		require.NotEmpty(t, changes[0].Predicted)
	})
}
