package humanize

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSpanLeavesOutUnitsThatAreZero(t *testing.T) {
	for _, text := range []string{"26h", "10m", "1h10m", "1m30s", "20s", "500ms", "0s"} {
		d, err := time.ParseDuration(text)
		require.NoError(t, err)
		require.Equal(t, text, Span(d))
	}
}
