package controller

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestStoredTimestamp(t *testing.T) {
	for stored, hour := range map[string]int{
		`{"created":"2026-01-02T05:00:00Z"}`:                                              5,
		`{"created":"2026-01-02T05:00:00Z","extra":{"timestamp":"2026-01-02T03:00:00Z"}}`: 3,
	} {
		var m journal.Meta
		require.NoError(t, json.Unmarshal([]byte(stored), &m))
		require.Equal(t, hour, Request{}.withRecordedRun(m).timestamp.Hour())
	}
}
