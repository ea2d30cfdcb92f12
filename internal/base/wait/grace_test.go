package wait_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/stretchr/testify/require"
)

func TestAGraceOutlastsItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		graced, stop := wait.WithGrace(ctx, time.Minute)
		defer stop()
		began := time.Now()
		<-graced.Done()
		require.Equal(t, 61*time.Second, time.Since(began))
		require.ErrorIs(t, context.Cause(graced), context.DeadlineExceeded)
	})
}
