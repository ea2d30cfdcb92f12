package schedule_test

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/require"
)

func TestAStoredRejectionIsRecognised(t *testing.T) {
	for stored, want := range map[string]bool{
		`{"status": "skipped", "reason": "rejected by anna"}`:          true,
		`{"status": "skipped", "reason": "test was rejected by anna"}`: false,
	} {
		var o schedule.Outcome
		require.NoError(t, json.Unmarshal([]byte(stored), &o))
		e := schedule.Entry{History: []schedule.Outcome{o}}
		e.SettleSkip(schedule.Outcome{Status: event.Skipped, Reason: "waiting"})
		require.Equal(t, want, e.History[0].Reason == o.Reason, "only a rejection outlasts the next skip: %s", stored)
	}
}
