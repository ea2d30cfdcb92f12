package replay

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAResumeGetsTheApprovedTimesThatItsRunDidNotReach(t *testing.T) {
	plan := New(Config{Redact: strings.Clone})
	plan.ReadClock("name", 100, false)
	require.NoError(t, plan.NewCall([]string{"snapshot"}).BeginChange(t.Context(), false))

	var journal []Entry
	write := func(_ context.Context, b Batch) error {
		journal = append(journal, b.Entries...)
		return nil
	}
	run := New(Config{Redact: strings.Clone, Write: write, Planned: plan.Readings()})
	require.NoError(t, run.NewCall([]string{"prepare"}).BeginChange(t.Context(), false))

	seconds, _ := New(Config{Redact: strings.Clone, Write: write, Past: journal}).ReadClock("name", 900, false)
	require.InDelta(t, 100, seconds, 0)
}
