package engine_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestAPlanSavedWithoutTheShownTextStillApplies(t *testing.T) {
	plan := func(summary, shown string) *engine.Plan {
		changes := []module.Change{{ID: "a/run", Host: "a", Summary: summary, Shown: shown}}
		return &engine.Plan{Tasks: []engine.TaskPlan{{Step: "t", Hosts: []engine.HostPlan{{Host: "a", Changes: changes}}}}}
	}
	require.NoError(t, plan("run touch a b", "").Same(plan("run touch a b", "run touch 'a b'")))
	require.Error(t, plan("run touch a b", "").Same(plan("run touch a c", "run touch 'a c'")))
}
