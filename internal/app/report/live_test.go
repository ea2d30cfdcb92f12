package report

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestTheLiveStateHasNodesDeadlinesAndClosedGates(t *testing.T) {
	now := time.Date(2026, 3, 2, 22, 0, 0, 0, time.Local)
	live := NewLive()
	add := func(host string, bodies ...event.Body) {
		for _, b := range bodies {
			live.Add(event.Event{Time: now, Host: host, Body: b})
		}
	}
	add("", event.RunStarted{Command: "apply", Cluster: "prod", Tasks: 4})
	add("pve1", event.NodeStarted{Index: 1, Of: 3}, event.NodeDone{Status: event.Changed})
	add("pve2", event.NodeStarted{Index: 2, Of: 3},
		event.Waiting{For: "pve2 may go down without harm to the cluster", Saw: "a backup runs", Gates: []string{"tasks"}, Duration: time.Minute, Limit: time.Hour})

	s := live.State()
	require.Equal(t, Progress{1, 3}, s.Nodes)
	require.Equal(t, []ActiveNode{{Host: "pve2", Since: now}}, s.Active)
	require.Equal(t, []string{"tasks"}, s.Waits[0].ClosedGates)
	require.Equal(t, now.Add(59*time.Minute), s.Waits[0].Deadline)

	look := Look{Width: 70}
	screen := strings.Join(transcript{Options: Options{Look: look}, tracker: live.t}.frame(newBar(look), now), "\n")
	require.Contains(t, screen, "node 2 of 3")
	require.Contains(t, screen, "(deadline 22:59:00)\n    closed gate tasks: a backup runs")

	add("", event.RunDone{Status: event.Cancelled})
	require.Equal(t, LiveState{Status: event.Cancelled, Tasks: Progress{0, 4}, Nodes: Progress{1, 3}}, live.State())
}

func TestARehearsalAdvisesNeitherResumeNorRelease(t *testing.T) {
	for command, advised := range map[string]bool{"apply": true, "rehearse": false} {
		var out strings.Builder
		sink := NewPlain(&out, Options{})
		for _, b := range []event.Body{
			event.RunStarted{Command: command, Tasks: 1}, event.StepStarted{},
			event.RunDone{Status: event.Failed, Summary: event.Summary{Left: []module.Undo{{Host: "pve1", Summary: "end maintenance"}}}},
		} {
			require.NoError(t, sink.Handle(t.Context(), event.Event{Run: "01RUN", Body: b}))
		}
		require.Equal(t, advised, strings.Contains(out.String(), "pxrun resume"), out.String())
		require.Equal(t, advised, strings.Contains(out.String(), "pxrun release"), out.String())
	}
}
