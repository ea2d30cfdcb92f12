package event

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// As 83fe4c56 stores them.
func TestStoredSentencesGetCodes(t *testing.T) {
	for _, test := range []struct{ code, stored string }{
		{"done_before", `{"type":"step_planned","skipped":"done before the run was resumed"}`},
		{"no_items", `{"type":"step_planned","skipped":"its for_each is empty"}`},
		{"soak", `{"type":"waiting","for":"the soak time is over"}`},
		{"soak", `{"type":"waited","for":"the soak time is over"}`},
		{"incomplete_undo", `{"type":"undo_done","summary":"move vm 104 back (not in full)"}`},
		{"incident", `{"type":"run_done","summary":{"refused":[{"gate":"an incident stops the update"}]}}`},
		{"held_back", `{"type":"run_done","summary":{"findings":[{"subject":"updates that need rejected versions"}]}}`},
		{"not_planned", `{"type":"run_done","summary":{"steps":[{"hosts":[{"error":"not planned: it depends on task a"}]}]}}`},
	} {
		var e Event
		require.NoError(t, json.Unmarshal([]byte(test.stored), &e))
		again, err := json.Marshal(e)
		require.NoError(t, err)
		require.Contains(t, string(again), `"reason_code":"`+test.code+`"`)
	}
}
