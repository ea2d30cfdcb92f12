package ha

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSilence(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for age, alive := range map[time.Duration]bool{0: true, WritesWithin: true, -WritesWithin: true, 31 * time.Second: false, -31 * time.Second: false} {
		require.Equal(t, alive, Silence(now.Add(-age), now, WritesWithin) == "", age)
	}
	require.NotEmpty(t, Silence(time.Time{}, time.Time{}, WritesWithin), "a daemon without a status, on a node whose clock is unknown")
}
