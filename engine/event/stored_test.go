package event

import (
	"encoding/json"
	"testing"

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
