package engine_test

import (
	"context"
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

type earlyReporter struct{ module.Module }

func (earlyReporter) ReportEarlyEnd(_ context.Context, t module.Target) {
	t.Warn(t.Host().Name, "not reached")
}

func TestTaskThatIsNotReachedReports(t *testing.T) {
	ends := func(err error) func(*engine.Task) {
		return acts(nil, func(context.Context, module.Target) error { return err })
	}
	reports := func(t *engine.Task) { t.Module = earlyReporter{t.Module} }
	for warnings, first := range []error{nil, errors.New("broken")} {
		w := newWorld("a")
		g := w.engine(t)
		_, err := g.apply(t, w.runbook(task("first", kv{}, ends(first), reports), task("last", kv{}, ends(nil), reports)))
		require.Equal(t, first == nil, err == nil)
		require.Len(t, bodies[event.Warning](g.rec), warnings)
	}
}
