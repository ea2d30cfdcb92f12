package incident

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheCombinedSearchKeepsOnlyWhatOneSelectionMatches(t *testing.T) {
	failed := entry{ID: unitFailed, Text: "100.scope: Failed with result 'oom-kill'."}
	cleanup := entry{Program: "qmeventd", Text: "Starting cleanup for 100"}
	require.Equal(t, []entry{failed, cleanup}, selectEvents([]entry{
		{ID: unitEnded, Text: "100.scope: Deactivated successfully."}, failed,
		{Program: "qmeventd", Text: "BUG: not from the kernel"}, cleanup,
	}))
}
