package engine_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestARunDoesNotInheritTheProbesOfItsPlan(t *testing.T) {
	var running, askedAsPlan atomic.Bool
	m := module.Define(module.Spec{Name: "phased", Summary: "a key"}, module.Funcs[kv, kvOut]{
		Probes: func(t module.Target, a kv) []module.Probe {
			if running.Load() && t.Block().Planning {
				askedAsPlan.Store(true)
			}
			return a.probes(t.Host().Name)
		},
		Plan: func(ctx context.Context, t module.Target, a kv) ([]module.Change, error) {
			if t.Performing() {
				running.Store(true)
			}
			return a.plan(ctx, t, t.Host().Name)
		},
	})
	unreferenced := func(t *engine.Task) { t.Module, t.Unreferenced = m, true }
	w := newWorld("a")
	block := &engine.Rolling{Name: "nodes", Over: hostList("a"), Steps: []engine.Step{
		task("first", kv{Key: "x", Value: "1"}, unreferenced),
		task("second", kv{Key: "y", Value: "1"}, unreferenced),
	}}
	_, err := w.engine(t).apply(t, w.runbook(block))
	require.NoError(t, err)
	require.True(t, running.Load())
	require.False(t, askedAsPlan.Load())
}
