package engine_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestAPreparationIsRevertedWhenItsWorkIsRefused(t *testing.T) {
	for _, prepares := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			f := newTurns(1)
			b := f.upgrade(nil, nil)
			refused := module.Define(module.Spec{Name: "kv_refused"}, module.Funcs[kv, kvOut]{
				Plan: func(ctx context.Context, t module.Target, args kv) ([]module.Change, error) {
					changes, err := servingKV.Plan(ctx, t, &args)
					for i := range changes {
						changes[i].Prepares = prepares
					}
					return append(changes, module.Change{ID: "h00/work", Host: "h00", Summary: "work", Apply: func(context.Context, module.Target) error {
						return module.Untouched(errors.New("refused"))
					}}), err
				},
			})
			b.Steps = []engine.Step{
				task("flag", kv{Key: "flag", Value: "1", Temporary: true}, func(t *engine.Task) { t.Module = servingKV }),
				task("work", kv{Key: "pin", Value: "1", Temporary: true}, func(t *engine.Task) { t.Module = refused }),
			}
			s, err := f.engine(t).apply(t, f.runbook(b))
			require.Error(t, err)
			require.Equal(t, prepares, len(s.Left) == 0)
			require.Equal(t, prepares, f.machines["h00"].get("flag")+f.machines["h00"].get("pin") == "")
		})
	}
}
