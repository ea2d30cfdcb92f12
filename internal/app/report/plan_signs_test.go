package report

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func planOfOneTask(changes ...module.Change) *engine.Plan {
	return &engine.Plan{Tasks: []engine.TaskPlan{{Step: "s", Hosts: []engine.HostPlan{{Host: "h1", Changes: changes}}}}}
}

func TestTheLegendExplainsOnlyTheSignsInUse(t *testing.T) {
	v := &planView{plan: planOfOneTask(module.Change{Action: module.Run}, module.Change{Action: module.Create})}
	require.Contains(t, v.render(), "\nLegend: + create, > run\n")
	require.NotContains(t, (&planView{plan: planOfOneTask()}).render(), "Legend")
}

func TestARepeatedChangeListsItsHostOnce(t *testing.T) {
	c := module.Change{Summary: "sync"}
	out := (&planView{plan: planOfOneTask(c, c, c, module.Change{Host: "h2", Summary: "sync"})}).render()
	require.Contains(t, out, "~ h1  3 times: sync\n    ~ h2  sync\n")
}

func TestAFoldedPlanShowsNoPlaceholder(t *testing.T) {
	p := planOfOneTask(module.Change{Host: "h1", Summary: "write /etc/h1"}, module.Change{Host: "h2", Summary: "write /etc/h2"})
	v := &planView{Look: Look{Width: 100}, plan: p, folded: true}
	require.Contains(t, v.render(), "write /etc/h1 (shown for h1)\n")
}

func TestALongValueIsNotBrokenAtAHyphen(t *testing.T) {
	require.Equal(t, []string{"names:  chrony", "  proxmox-default-kernel"}, hang("names:  chrony proxmox-default-kernel", 26, 2))
}
