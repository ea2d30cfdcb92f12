package engine

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

func TestCallersLimitOnlyBuiltInTasks(t *testing.T) {
	m := specless{}
	own, upgrade, downgrade := &Task{Module: m}, &Task{Module: m, Procedure: "up"}, &Task{Module: m, Procedure: "up"}
	rb := &Runbook{
		Cluster: &inventory.Cluster{Nodes: []string{"a", "b"}},
		Steps:   []Step{own, &Rolling{Steps: []Step{upgrade}, Rollback: []Step{downgrade}}},
	}
	selects := func(task *Task, host string) bool { return new(Engine).selects(&node{task: task}, host) }

	rb.LimitBuiltIns([]string{"web"})
	require.True(t, selects(upgrade, "b"), "hosts without a node are no limit")

	rb.LimitBuiltIns([]string{"a", "web"})
	require.True(t, selects(upgrade, "a"))
	require.False(t, selects(upgrade, "b"))
	require.False(t, selects(downgrade, "b"))
	require.True(t, selects(own, "b"))
}

type specless struct{ module.Module }

func (specless) Spec() module.Spec { return module.Spec{} }
