package memory

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGarbageGrowsWithCollectionsAndLargeHeapsStaySmall(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		scanned, collections uint64
		want                 int
	}{
		{0, 0, 200},
		{8 * mib, 0, 100},
		{8 * mib, 64, 150},
		{8 * mib, 1_000_000, 200},
		{0, 1_000_000, 400},
		{110 * mib, 1_000_000, gcPercent},
	} {
		require.Equal(t, c.want, percentFor(c.scanned, c.collections), "%+v", c)
	}
}
