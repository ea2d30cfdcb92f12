package engine_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestAWarningIsGivenOnceForEachHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTurns(2)
		warns := module.Define(module.Spec{Name: "kv_warns"}, module.Funcs[kv, kvOut]{
			Plan: func(ctx context.Context, t module.Target, args kv) ([]module.Change, error) {
				t.Warn(t.Host().Name, "no repository")
				return servingKV.Plan(ctx, t, &args)
			},
		})
		g := f.engine(t)
		_, err := g.apply(t, f.runbook(task("work", kv{Key: "work", Value: "1"}, func(t *engine.Task) { t.Module = warns })))
		require.NoError(t, err)
		require.Len(t, bodies[event.Warning](g.rec), 2)
	})
}
