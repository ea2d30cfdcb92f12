package event

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/stretchr/testify/require"
)

func TestStoredObsoleteUndos(t *testing.T) {
	var events []Event
	require.NoError(t, json.Unmarshal([]byte(`[
		{"seq":1,"run":"R","type":"undo_registered","host":"a","id":"script:x","undo":{"host":"a"}},
		{"seq":2,"run":"R","type":"undo_registered","host":"b","id":"script:y","undo":{"host":"b"}},
		{"seq":3,"run":"R","type":"undo_registered","host":"b","id":"script:z","undo":{"host":"b"}},
		{"seq":4,"run":"R","type":"undos_obsolete","undos":[{"host":"b","id":"script:z"},{"host":"a","id":"script:x"}]}
	]`), &events))
	pending := Fold(events).Pending
	require.Len(t, pending, 1)
	require.Equal(t, "script:y", pending[0].ID)
}

func TestStoredStartOfAnUndo(t *testing.T) {
	var events []Event
	require.NoError(t, json.Unmarshal([]byte(`[
		{"run":"R","type":"undo_registered","step":"old","host":"a","id":"w","undo":{"origin":{"host":"a"}}},
		{"run":"R","type":"undo_registered","step":"new","host":"a","id":"x","undo":{"origin":{"host":"a","records_start":true}}},
		{"run":"R","type":"undo_registered","step":"mixed","host":"a","id":"y","undo":{"origin":{"host":"a","records_start":true}}},
		{"run":"R","type":"undo_registered","step":"mixed","host":"a","id":"z","undo":{"origin":{"records_start":true,"renewed":true}}},
		{"run":"R","type":"undo_started","host":"a","id":"x"},
		{"run":"R","type":"undo_started","host":"a","id":"y","of":"Q"}
	]`), &events))
	index := progress.NewIndex(Fold(events).Progress)
	require.Equal(t, map[string]bool{"old": true, "new": false, "mixed": true}, index.MayHaveEnded)
	require.False(t, index.Renewed["mixed"])
	require.Len(t, index.Tasks, 1)
	require.Len(t, index.Tasks[progress.Key{Step: "new", Host: "a"}].UndoneItems, 1)
	require.True(t, flushAfter(events[4].Body))
}

func TestStoredGuestsOfARunsEnd(t *testing.T) {
	var e Event
	require.NoError(t, json.Unmarshal([]byte(`{"run":"R","type":"run_done","status":"failed","summary":{"steps":[],"guests_judged":true,
		"guests_down":[{"id":100,"guest":"vm 100 (web)","cluster":"prod","node":"pve1","cause":"crash","why":"it crashed",
			"since":"2027-01-05T02:00:00Z","difference":true,"problem":"guest_down:vm100","excuse":"may_stop","fix":"qm start 100"}],
		"guests_interrupted":[{"guest":"ct 101","frozen_ns":1,"live_moves":2,"restarted_ns":3,"stopped_ns":4,"crashed_ns":5,"restarts":6,
			"stops":7,"crashes":8,"unmeasured_restarts":9,"down":true,"since":"2027-01-05T02:00:00Z","away_from":"pve1","node":"pve2"}]}}`), &e))
	since := time.Date(2027, 1, 5, 2, 0, 0, 0, time.UTC)
	require.Equal(t, RunDone{Status: Failed, Summary: Summary{
		Steps: []StepSummary{}, Judged: true,
		Down: []module.GuestDown{{
			ID: 100, Guest: "vm 100 (web)", Cluster: "prod", Node: "pve1", Cause: asfound.Crash, Why: "it crashed", Since: since,
			Difference: true, Problem: "guest_down:vm100", Excuse: "may_stop", Fix: "qm start 100",
		}},
		Interrupted: []Interruption{{
			Guest: "ct 101", Frozen: 1, Moves: 2, Restarted: 3, Stopped: 4, Crashed: 5, Restarts: 6, Stops: 7, Crashes: 8, Unmeasured: 9,
			Down: true, Since: since, AwayFrom: "pve1", Node: "pve2",
		}},
	}}, e.Body)
}
