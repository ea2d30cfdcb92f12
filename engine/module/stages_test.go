package module_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestWorkFollowsTheMilestonesThatItAwaits(t *testing.T) {
	piece := func(milestone string, awaits ...string) []module.Change {
		return []module.Change{{}, {Milestone: milestone, Awaits: awaits}}
	}
	for name, c := range map[string]struct {
		work [][]module.Change
		want [][]int
	}{
		"no order":         {[][]module.Change{piece("a"), nil, piece("")}, [][]int{{0, 1, 2}}},
		"a chain":          {[][]module.Change{piece("a", "b"), piece("b", "c"), piece("c"), nil}, [][]int{{2, 3}, {1}, {0}}},
		"reached by other": {[][]module.Change{piece("a", "elsewhere"), piece("b")}, [][]int{{0, 1}}},
		"a circle":         {[][]module.Change{piece("a", "b"), piece("b", "a"), piece("c")}, [][]int{{2}, {0, 1}}},
	} {
		require.Equal(t, c.want, module.Stages(c.work), name)
	}
}
