package engine_test

import (
	"bytes"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestASavedPlanComparesTheCallsOfAScript(t *testing.T) {
	planOf := func(call string) *engine.Plan {
		request := []engine.HostPlan{{Host: "server", Changes: []module.Change{{ID: "server/delete", Action: module.Run}}}}
		task := engine.TaskPlan{Step: "job/delete", Module: "http", Hosts: request, Call: call}
		return &engine.Plan{Format: engine.PlanFormat, Script: true, Tasks: []engine.TaskPlan{task}}
	}
	saved := func(call string) *engine.Plan {
		var file bytes.Buffer
		require.NoError(t, planOf(call).Save(&file, nil))
		require.Equal(t, call != "", bytes.Contains(file.Bytes(), []byte(`"call": "`+call+`"`)))
		p, err := engine.LoadPlan(&file)
		require.NoError(t, err)
		return p
	}
	require.NoError(t, saved("7").Same(planOf("7")))
	require.ErrorContains(t, saved("7").Same(planOf("8")), "job/delete has different arguments")
	require.NoError(t, saved("").Same(planOf("8")), "a plan of an older version")
}
