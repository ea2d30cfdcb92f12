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
	var listedForRun atomic.Bool
	m := module.Define(module.Spec{Name: "phased", Summary: "a key"}, module.Funcs[kv, kvOut]{
		Probes: func(t module.Target, a kv) []module.Probe {
			if !t.Block().Planning {
				listedForRun.Store(true)
			}
			return a.probes(t.Host().Name)
		},
		Plan: func(ctx context.Context, t module.Target, a kv) ([]module.Change, error) {
			return a.plan(ctx, t, t.Host().Name)
		},
	})
	w := newWorld("a")
	block := &engine.Rolling{Name: "nodes", Over: hostList("a"), Steps: []engine.Step{
		task("first", kv{Key: "x", Value: "1"}),
		task("second", kv{Key: "y", Value: "1"}, func(t *engine.Task) { t.Module = m }),
	}}
	_, err := w.engine(t).apply(t, w.runbook(block))
	require.NoError(t, err)
	require.True(t, listedForRun.Load())
}
