package engine_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

// The file was written by pxrun at d0fa9a5. It must not be regenerated.
func TestSavedPlanOfAnOlderVersion(t *testing.T) {
	text, err := os.ReadFile("testdata/old-drain-plan.json")
	require.NoError(t, err)
	move := func(p *engine.Plan) *module.Change { return &p.Tasks[0].Hosts[0].Changes[2] }
	newTask := func(h engine.HostPlan) func(*engine.Plan) {
		return func(p *engine.Plan) {
			p.Tasks = append(p.Tasks, engine.TaskPlan{Step: "new", Hosts: []engine.HostPlan{h}})
		}
	}
	for name, test := range map[string]struct {
		change func(*engine.Plan)
		stale  string
	}{
		"another undo script":  {func(p *engine.Plan) { move(p).Undo.Command.Script = "newer" }, ""},
		"a new check":          {newTask(engine.HostPlan{Changes: []module.Change{{Asks: true}}}), ""},
		"a new change":         {newTask(engine.HostPlan{Changes: []module.Change{{Host: "a", Summary: "wipe"}}}), "only in a new plan:\n  new on a: wipe"},
		"a new deferred task":  {newTask(engine.HostPlan{Host: "a", Deferred: "later"}), "only in a new plan:\n  new on a: deferred"},
		"no undo":              {func(p *engine.Plan) { move(p).Undo = nil }, "live: the change is reverted differently"},
		"another result":       {func(p *engine.Plan) { move(p).After = "pve9" }, "live: the result is different"},
		"it became a forecast": {func(p *engine.Plan) { move(p).Predicted = "later" }, "live: the change is applied differently"},
	} {
		t.Run(name, func(t *testing.T) {
			saved, err := engine.LoadPlan(bytes.NewReader(text))
			require.NoError(t, err)
			p, err := engine.LoadPlan(bytes.NewReader(text))
			require.NoError(t, err)
			now := &engine.Plan{Format: p.Format, Runbook: p.Runbook, Cluster: p.Cluster, Source: p.Source, Tasks: p.Tasks}
			test.change(now)
			digest := now.Digest()
			if err := saved.Same(now); test.stale == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, test.stale)
			}
			require.Equal(t, digest, now.Digest(), "nothing of the file gets into the plan that is applied")
		})
	}
}

func TestSavedPlanSurvivesARewordedForecast(t *testing.T) {
	plan := func(why string) *engine.Plan {
		return &engine.Plan{Tasks: []engine.TaskPlan{{Hosts: []engine.HostPlan{{Changes: []module.Change{{ID: "x", Predicted: why}}}}}}}
	}
	require.NoError(t, plan("not under HA yet").Same(plan("an earlier task changes it")))
}
