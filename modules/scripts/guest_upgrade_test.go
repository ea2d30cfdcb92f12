package scripts

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/stretchr/testify/require"
)

func TestARollbackNeedsAllFourConditions(t *testing.T) {
	now, broken := time.Unix(1000, 0), fmt.Errorf("apt: %w", patch.ErrBroken)
	allowed := patchAttempt{ownSnapshot: true, changed: true, snapshotAt: 941}
	require.Empty(t, allowed.rollbackObstacle(broken, now, time.Minute))
	require.NotEmpty(t, allowed.rollbackObstacle(broken, now.Add(time.Second), time.Minute))
	require.NotEmpty(t, allowed.rollbackObstacle(errors.New("no answer"), now, time.Minute))
	require.NotEmpty(t, patchAttempt{changed: true, snapshotAt: 941}.rollbackObstacle(broken, now, time.Minute))
	require.NotEmpty(t, patchAttempt{ownSnapshot: true, snapshotAt: 941}.rollbackObstacle(broken, now, time.Minute))
}

func TestListedGuestsGoFirstAndThenTheLongestUnpatched(t *testing.T) {
	var all []*guestUpgrade
	for i, patchedAt := range []time.Time{time.Unix(9, 0), time.Unix(5, 0), {}, time.Unix(7, 0), time.Unix(8, 0), time.Unix(5, 0)} {
		all = append(all, &guestUpgrade{Guest: guest.Guest{ID: 100 + i}, args: guestUpgradeArgs{Guests: []int{104, 103}}, state: patch.State{PatchedAt: patchedAt}})
	}
	slices.SortStableFunc(all, compareUpgrades)
	require.Equal(t, []int{104, 103, 102, 101, 105, 100}, lists.Map(all, func(u *guestUpgrade) int { return u.ID }))
}

func TestAStoppedGuestIsBusyOnlyIfItMayRunAgain(t *testing.T) {
	for lock, isBusy := range map[string]bool{"": false, "backup": true, "migrate": true, "rollback": true, "suspended": false, "clone": false} {
		d := guest.Detail{Guest: guest.Guest{Status: "stopped", Lock: lock}}
		require.Equal(t, isBusy, busyError(d) != nil, lock)
		d.Status = "running"
		require.Equal(t, lock != "", busyError(d) != nil, lock)
	}
}
