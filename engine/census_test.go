package engine_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestCensusesSurviveAResume(t *testing.T) {
	var journaled event.Event
	require.NoError(t, json.Unmarshal([]byte(`{"seq":1,"type":"census","node":"a","boot_id":"old","at":10,"running":[100]}`), &journaled))
	past := event.Fold([]event.Event{journaled})
	var seen []module.Census
	counting := module.Define(module.Spec{Name: "counting"}, module.Funcs[kv, kvOut]{
		Plan: func(_ context.Context, t module.Target, _ kv) ([]module.Change, error) {
			t.Record("a", module.Census{Node: "a", BootID: "new", At: 20})
			seen = t.Upgrade().Censuses()
			return nil, nil
		},
	})
	w := newWorld("a")
	g := w.engine(t, func(c *engine.Config) { c.Command, c.Past = "resume", &past })
	_, problems := g.Plan(t.Context(), w.runbook(task("count", kv{}, func(t *engine.Task) { t.Module = counting })))
	require.Empty(t, problems)
	require.Equal(t, []module.Census{{Node: "a", BootID: "old", At: 10, Running: []int{100}}, {Node: "a", BootID: "new", At: 20}}, seen)
}
