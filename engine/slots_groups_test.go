package engine

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestAGroupWaitsForTheGroupsBeforeIt(t *testing.T) {
	plan := newSlotPlan([]module.Change{{Host: "waits"}, {Host: "a", Group: "start"}, {Host: "b", Group: "start"}, {Host: "c", Group: "home"}})
	require.Equal(t, []int{0, 1, 2, -1}, []int{plan.enter(), plan.enter(), plan.enter(), plan.enter()})
	plan.leave(1)
	require.Equal(t, -1, plan.enter())
	plan.leave(2)
	require.Equal(t, 3, plan.enter())
}
