package schedule_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/stretchr/testify/require"
)

func TestStoredReviewClaim(t *testing.T) {
	var b schedule.Board
	require.NoError(t, json.Unmarshal([]byte(`{"schedules":{"review@a":{"pause":{"by":"ann","until":"2027-01-01T01:00:00Z"}}}}`), &b))
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	require.False(t, b.ClaimReview("a", "bob", now, time.Hour))
	require.True(t, b.ClaimReview("edited", "bob", now, time.Hour))
	require.True(t, b.ClaimReview("a", "cat", now.Add(time.Hour), time.Hour))
	require.Len(t, b.Schedules, 1)
	require.True(t, b.ClaimReview("a", "ann", now.AddDate(-1, 0, 0), time.Hour), "the clock was corrected")
}
