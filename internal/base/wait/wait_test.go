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
