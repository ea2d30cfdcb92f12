package pve_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestTheCacheOfZFSIsAvailableDownToItsMinimum(t *testing.T) {
	const meminfo = "MemTotal:       16777216 kB\nMemAvailable:    1048576 kB\n"
	for arcstats, want := range map[string]int64{
		"": 1 << 30,
		"c_min      4    536870912\nsize       4    8589934592\n": 1<<30 + 8<<30 - 512<<20,
		"c_min      4    536870912\nsize       4    1048576\n":    1 << 30,
	} {
		total, available, _ := pve.ParseMemory(meminfo + arcstats)
		require.Equal(t, []int64{16 << 30, want}, []int64{total, available}, arcstats)
	}
}
