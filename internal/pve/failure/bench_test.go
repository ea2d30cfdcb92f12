package failure_test

import (
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/pve/rolling/synthetic"
	"github.com/stretchr/testify/require"
)

// BenchmarkTable compares the table for 32 nodes and 1,000 guests with the proof, which is one part of an upgrade's plan.
func BenchmarkTable(b *testing.B) {
	s := synthetic.Cluster(32, 1000)
	c := cluster(32)
	c.Site = s.Site
	withCeph(c, "aaaaaaaaaaaaaaaabbbbbbbbbbbbbbbb")
	c.SetLocations(nil, nil)
	c.AddServer("nas", "storage:san")
	b.Run("table", func(b *testing.B) {
		var rows []failure.Row
		for b.Loop() {
			rows = c.Table()
		}
		require.Greater(b, len(rows), 32)
		require.True(b, slices.ContainsFunc(rows, func(r failure.Row) bool { return len(r.Restarted) > 0 }))
	})
	b.Run("upgrade", func(b *testing.B) {
		for b.Loop() {
			require.True(b, rolling.Prove(s).Holds())
		}
	})
}
