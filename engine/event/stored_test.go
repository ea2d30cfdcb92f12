package event

import (
	"encoding/json"
	"testing"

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
