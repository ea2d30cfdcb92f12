package notify

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/stretchr/testify/require"
)

func TestTheMostImportantChangeIsTheEffectOfARun(t *testing.T) {
	effect := func(status event.Status, modules ...string) string {
		var s event.Summary
		for _, module := range modules {
			s.Steps = append(s.Steps, event.StepSummary{Module: module, Hosts: []event.HostSummary{{Host: "pve2", Status: status}}})
		}
		return effectOf(s, summary.Run{})
	}
	require.Contains(t, effect(event.Changed, "release"), "pve2")
	require.Equal(t, effect(event.Changed, "release"), effect(event.Changed, "drain", "handover", "release"))
	require.Empty(t, effect(event.OK, "release"))
	require.Empty(t, effect(event.Changed, "file"))
}
