package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func TestAWaitReportsItsLatestReading(t *testing.T) {
	for sensitive, want := range map[bool][]string{false: {`x is ""`, `x is "half"`}, true: nil} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld("a")
			m := w.machines["a"]
			m.onSet = func(_ context.Context, key, value string) error {
				time.AfterFunc(10*time.Second, func() { m.put(key, "half") })
				time.AfterFunc(20*time.Second, func() { m.put(key, value) })
				return nil
			}
			g := w.engine(t)
			_, err := g.apply(t, w.runbook(task("one", kv{Key: "x", Value: "1", Wait: true}, func(t *engine.Task) { t.Sensitive = sensitive })))
			require.NoError(t, err)
			var saw []string
			for _, b := range bodies[event.Waiting](g.rec) {
				require.Equal(t, time.Minute, b.Limit)
				saw = append(saw, b.Saw)
			}
			require.Equal(t, want, saw)
		})
	}
}

func TestAWaitReportsTheTimeoutOfItsTaskIfThatComesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld("a")
		w.machines["a"].onSet = noEffect
		g := w.engine(t)
		soon := func(t *engine.Task) { t.Timeout = 20 * time.Second }
		_, err := g.apply(t, w.runbook(task("one", kv{Key: "x", Value: "1", Wait: true}, soon)))
		require.Error(t, err)
		require.Equal(t, 20*time.Second, bodies[event.Waiting](g.rec)[0].Limit)
	})
}
