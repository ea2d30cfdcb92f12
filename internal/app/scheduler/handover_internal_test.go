package scheduler

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAHandOverWaitsForTheWorkerOfItsSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := t.TempDir()
		dir := filepath.Join(state, "schedules", "site")
		require.NoError(t, os.MkdirAll(dir, 0o700))
		lock := workLock(dir, "nightly")
		require.NoError(t, lock.Lock())
		require.NoError(t, awaitWorkers(t.Context(), state, "weekly"))

		ctx, cancel := context.WithTimeout(t.Context(), giveUpWithin)
		defer cancel()
		require.ErrorContains(t, awaitWorkers(ctx, state, "nightly"), "is still locked")

		time.AfterFunc(5*time.Second, func() { _ = lock.Close() })
		require.NoError(t, awaitWorkers(t.Context(), state, "nightly"))
		require.False(t, lock.Locked())
	})
}
