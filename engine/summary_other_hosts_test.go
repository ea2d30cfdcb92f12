package engine_test

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestAChangeOutsideTheTasksHostsCounts(t *testing.T) {
	w := newWorld("a", "arbiter")
	onArbiter := module.Define(module.Spec{Name: "kv_arbiter", Scope: module.PerCluster}, module.Funcs[kv, kvOut]{
		Plan: func(ctx context.Context, t module.Target, args kv) ([]module.Change, error) {
			return args.plan(ctx, t, "arbiter")
		},
	})
	s, err := w.engine(t).apply(t, w.runbook(task("device", kv{Key: "k", Value: "1"}, on("a"), func(t *engine.Task) { t.Module = onArbiter })))
	require.NoError(t, err)
	require.Equal(t, event.Changed, s.Steps[0].Status)
	require.Len(t, s.Steps[0].Hosts, 2)
	require.Equal(t, "arbiter", s.Steps[0].Hosts[1].Host)
	require.Len(t, s.Steps[0].Hosts[1].Done, 1)
}
