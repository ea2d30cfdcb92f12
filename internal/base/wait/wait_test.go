package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause, began := errors.New("too late"), time.Now()
		ctx, cancel := context.WithTimeoutCause(t.Context(), 90*time.Second, cause)
		defer cancel()
		require.NoError(t, Sleep(ctx, time.Minute))
		require.ErrorIs(t, Sleep(ctx, time.Minute), cause)
		require.Equal(t, 90*time.Second, time.Since(began))
	})
}

func TestAllKeepsTheOrderAndItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ended := All([]time.Duration{5 * time.Second, time.Second, 2 * time.Second}, 2, func(d time.Duration) float64 {
			<-time.After(d)
			return time.Since(began).Seconds()
		})
		require.Equal(t, []float64{5, 1, 3}, ended)
		require.Empty(t, All(nil, 0, time.Duration.Seconds))
	})
}
