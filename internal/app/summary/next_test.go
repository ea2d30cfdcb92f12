package summary_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/stretchr/testify/require"
)

func TestAnIncidentElsewhereLetsADrainedNodeReturn(t *testing.T) {
	s := event.Summary{
		Refused: module.Refusals{{Host: "pve1", Code: reasons.Incident}},
		Nodes: nodestate.Nodes{
			{Name: "pve1", State: nodestate.Drained, Run: "R"},
			{Name: "pve2", State: nodestate.Draining, Run: "R"},
			{Name: "pve3", State: nodestate.Upgraded, Run: "R"},
			{Name: "pve4", State: nodestate.Drained, Run: "another"},
			{Name: "pve5", State: nodestate.Drained, Run: "R", Silent: true},
		},
	}
	_, ways := summary.Run{}.Next(s, "R", "", rollbacks.Way{})
	require.Equal(t, []string{"pxrun release pve2"}, lists.Map(ways, func(w rollbacks.Way) string { return w.Command }))
}
