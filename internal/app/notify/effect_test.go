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
		return newTracker(Run{}).effectOf(s, summary.Run{})
	}
	require.Contains(t, effect(event.Changed, "release"), "pve2")
	require.Equal(t, effect(event.Changed, "release"), effect(event.Changed, "drain", "handover", "release"))
	require.Empty(t, effect(event.OK, "release"))
	require.Empty(t, effect(event.Changed, "file"))
}

func TestTheEffectOfARunIncludesItsEarlierAttempts(t *testing.T) {
	s := event.Summary{Steps: []event.StepSummary{
		{Step: "back", Module: "release", Hosts: []event.HostSummary{{Host: "pve2", Status: event.OK}}},
	}}
	effect := func(done event.ChangeDone) string {
		past := []event.Event{{Body: event.RunStarted{}}, {Step: "back", Host: "pve2", Body: done}}
		resumed := newTracker(Run{Past: past})
		resumed.observe(event.Event{Body: event.RunStarted{}})
		return resumed.effectOf(s, summary.Run{})
	}
	require.Contains(t, effect(event.ChangeDone{}), "pve2")
	require.Empty(t, effect(event.ChangeDone{Error: "refused"}))
}
