package detach

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPausesStayShortThroughASmallMigration(t *testing.T) {
	for _, c := range []struct{ waited, silent, want time.Duration }{
		{5 * time.Second, 3 * time.Second, 100 * time.Millisecond},
		{time.Minute, 0, 250 * time.Millisecond},
		{time.Minute, 40 * time.Second, time.Second},
		{time.Hour, time.Hour, 10 * time.Second},
	} {
		require.Equal(t, c.want, pauseAfter(c.waited, c.silent), "%+v", c)
	}
}

func TestOnlyAnUnhurriedJobHasLongerPauses(t *testing.T) {
	require.Zero(t, leastPause(t.Context(), time.Minute))
	require.Equal(t, 250*time.Millisecond, leastPause(Unhurried(t.Context()), time.Second))
	require.Equal(t, time.Second, leastPause(Unhurried(t.Context()), time.Minute))
}
