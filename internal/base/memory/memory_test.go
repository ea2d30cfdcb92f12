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
		{8 * mib, 16, 150},
		{8 * mib, 1_000_000, 800},
		{0, 1_000_000, 1600},
		{24 * mib, 0, 33},
		{96 * mib, 0, 75},
		{440 * mib, 1_000_000, gcPercent},
	} {
		require.Equal(t, c.want, percentFor(c.scanned, c.collections), "%+v", c)
	}
}

func TestTheLimitOfAnImportGrowsWithALargerSite(t *testing.T) {
	require.EqualValues(t, siteLimit, limitFor(siteLimit/2))
	require.EqualValues(t, 4*siteLimit, limitFor(3*siteLimit))
}
