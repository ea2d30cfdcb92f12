package report

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/assert"
)

func TestFoldLoopsKeepsEveryDistinctChange(t *testing.T) {
	task := func(step, code, change string) engine.TaskPlan {
		return engine.TaskPlan{Step: step, Code: code, Hosts: []engine.HostPlan{{Changes: []module.Change{{Summary: change}}}}}
	}
	kept := foldLoops([]engine.TaskPlan{
		task("a[0]/t", reasons.LoopItem, "x"),
		task("a[1]/t", reasons.LoopItem, "x"),
		{Step: "a[2]/t", Code: reasons.LoopItem, Hosts: []engine.HostPlan{{Skipped: "no item"}}},
		task("b[0]/t", reasons.UnknownItem, "x"),
		task("b[1]/t", reasons.UnknownItem, "y"),
		task("b[2]/t", reasons.UnknownItem, "y"),
	})
	assert.Equal(t, []string{"a[0]/t", "a[1]/t", "b[0]/t", "b[*]/t"}, lists.Map(kept, func(t engine.TaskPlan) string { return t.Step }))
}
