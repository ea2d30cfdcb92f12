package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestGuestsReturnOnlyUntilTheNodesAreBalanced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		ids := []int{100, 101, 102, 103, 104, 105}
		for _, id := range ids {
			addGuest(t, tgt, "pve2", onSAN(id))
		}
		tgt.Converge(drainModule(), `bring_home = "balanced"`)
		tgt.Converge(release(), "")

		counts := map[string]int{}
		for _, id := range ids {
			counts[tgt.Lab.Guests().Where(id)[0]]++
		}
		require.Equal(t, map[string]int{"pve1": 2, "pve2": 2, "pve3": 2}, counts)
	})
}
