package engine_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func loneDrain(gates ...*engine.Task) *engine.Task {
	return task("drain", kv{}, on("a"), func(t *engine.Task) {
		t.Module = serving("drain", "", "1", backwards)
		t.Gates = gates
	})
}

func TestADrainOutsideABlockAsksTheGatesOfItsHost(t *testing.T) {
	closed := kv{Key: "x", Value: "1", Gate: "none"}
	w := newWorld("a", "b")
	plan, _ := w.engine(t).Plan(t.Context(), w.runbook(loneDrain(task("gate", closed))))
	require.Equal(t, engine.ExitRefused, plan.ExitCode(false))

	w.machines["a"].values["none"] = "open"
	g, book := w.engine(t), w.runbook(loneDrain(task("gate", closed, on("a", "b"))))
	plan, _ = g.Plan(t.Context(), book)
	require.NoError(t, plan.Blocked(), "the gate is closed only on another host")

	delete(w.machines["a"].values, "none")
	sum, err := g.Apply(t.Context(), book, plan)
	require.Equal(t, engine.ExitRefused, engine.ExitCode(sum, err), "it has closed since the plan")
	require.Empty(t, w.notes())
}

func TestAfterItsWindowASeriesDrainsOnlyAHostThatItHasBegun(t *testing.T) {
	cutOffOn := func(host string) *event.History {
		return &event.History{Unknown: []event.Unfinished{{Change: module.Change{Host: host}}}}
	}
	for name, c := range map[string]struct {
		past *event.History
		want event.Status
	}{
		"a new run":          {nil, event.Deferred},
		"cut off elsewhere":  {cutOffOn("b"), event.Deferred},
		"cut off there":      {cutOffOn("a"), event.Changed},
		"drained it in part": {&event.History{Pending: []event.Pending{{Step: loneDrain().Path}}}, event.Changed},
	} {
		w := newWorld("a", "b")
		g := w.engine(t, func(cfg *engine.Config) {
			cfg.BeginBy = time.Unix(1, 0)
			cfg.Past = c.past
		})
		s := g.Begin(t.Context(), w.runbook())
		_, err := s.Do(t.Context(), []engine.Step{loneDrain()}, approve)
		_, _ = s.End(t.Context(), err)
		require.Equal(t, c.want, bodies[event.RunDone](g.rec)[0].Status, name)
	}
}

func TestAPreviewOfARunChangesNothingAndDoesNotEndIt(t *testing.T) {
	w := newWorld("a")
	g := w.engine(t)
	s := g.Preview(t.Context(), w.runbook())
	_, err := s.Do(t.Context(), []engine.Step{loneDrain()}, approve)
	require.NoError(t, err)
	require.NoError(t, s.EndPreview(t.Context(), s.Planned()))
	require.False(t, s.Planned().Empty())
	require.Empty(t, w.notes())
	require.Empty(t, bodies[event.RunDone](g.rec))
}
