package engine_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

func TestCallersWaitForOneAttemptToConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("a", "b")
		series := w.engine(t, func(c *engine.Config) {
			c.Dial = func(context.Context, inventory.Host) (transport.Conn, error) {
				<-time.After(20 * time.Second)
				return nil, errors.New("no answer in time")
			}
		}).Begin(t.Context(), w.runbook())
		wait := func(target module.Target, limit time.Duration) time.Duration {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			began := time.Now()
			if _, err := target.Conn(ctx, "b"); err == nil {
				return 0
			}
			return time.Since(began)
		}
		limits := []time.Duration{time.Hour, time.Hour, 5 * time.Second, time.Hour}
		took := make([]time.Duration, len(limits))
		var all sync.WaitGroup
		for i, limit := range limits {
			all.Go(func() { took[i] = wait(series.Target(), limit) / time.Second })
			synctest.Wait()
		}
		all.Wait()
		require.Equal(t, []time.Duration{20, 20, 5, 20}, took)
		require.Equal(t, 20*time.Second, wait(series.Target(), time.Hour), "a later caller dials again")
		_, _ = series.End(t.Context(), nil)
	})
}
