package moves

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestLaterGuestsStartWhileOneIsLocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1"))
		var queue StartQueue
		var started []int
		for _, id := range []int{100, 101} {
			queue.Add(guest.Guest{ID: id}, func(_ context.Context, _ module.Target, onLocked func()) error {
				if id == 100 {
					onLocked()
					synctest.Wait()
				}
				started = append(started, id)
				return nil
			})
		}
		for _, start := range queue.Starts {
			require.NoError(t, start.Run(t.Context(), target))
		}
		require.Equal(t, []int{101, 100}, started)
	})
}
