package schedule

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAStoredRejectionIsRecognised(t *testing.T) {
	for stored, want := range map[string]bool{
		`{"status": "skipped", "reason": "rejected by anna"}`:          true,
		`{"status": "skipped", "reason": "test was rejected by anna"}`: false,
	} {
		var o Outcome
		require.NoError(t, json.Unmarshal([]byte(stored), &o))
		require.Equal(t, want, o.rejected(), stored)
	}
}
