package engine

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

func TestWhetherATaskRunsLater(t *testing.T) {
	when := func(holds bool, unknown *Unknown) *Task {
		return &Task{When: func(Scope) (bool, *Unknown, diag.List) { return holds, unknown, nil }}
	}
	spec := module.Spec{Name: "restart"}
	for name, tt := range map[string]struct {
		other *node
		runs  bool
	}{
		"always":         {&node{index: 2, spec: spec, task: &Task{}}, true},
		"switched on":    {&node{index: 2, spec: spec, task: when(true, nil)}, true},
		"not known yet":  {&node{index: 2, spec: spec, task: when(false, &Unknown{})}, true},
		"switched off":   {&node{index: 2, spec: spec, task: when(false, nil)}, false},
		"left out":       {&node{index: 2, spec: spec, task: &Task{}, left: ", such as"}, false},
		"earlier":        {&node{spec: spec, task: &Task{}}, false},
		"another module": {&node{index: 2, task: &Task{}}, false},
	} {
		b := &book{nodes: []*node{tt.other}, byName: map[string]*inventory.Host{"a": {Name: "a"}}}
		asking := &target{e: &Engine{links: &links{}}, b: b, n: &node{index: 1}}
		require.Equal(t, tt.runs, asking.Tasks().RunsLater("restart", "a"), name)
	}
}

func TestWhetherATaskRunsEarlierInTheBlock(t *testing.T) {
	own := &Rolling{}
	for name, other := range map[string]*node{
		"earlier": {block: own}, "later": {block: own, index: 2}, "another block": {block: &Rolling{}}, "no block": {},
	} {
		other.spec.Name = "drain"
		other.task = &Task{}
		asking := &target{b: &book{nodes: []*node{other}}, n: &node{block: own, index: 1}}
		require.Equal(t, name == "earlier", asking.Tasks().RunsEarlierInBlock("drain", "a"), name)
	}
}
