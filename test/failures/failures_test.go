package failures_test

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

var (
	firstSeed    = flag.Uint64("seed", 1, "the seed of the first cluster")
	clusterCount = flag.Uint64("clusters", 5, "how many clusters to draw")
)

func TestScenarioFailuresEndAsPredicted(t *testing.T) {
	labkit.SkipIfQuick(t)
	for seed := *firstSeed; seed < *firstSeed+*clusterCount; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := drawCluster(seed)
			t.Log(c)
			c.testPrediction(t)
		})
	}
}

func (c *cluster) testPrediction(t *testing.T) {
	var rows []row
	synctest.Test(t, func(t *testing.T) {
		l := c.startLab(t)
		require.Empty(t, c.mismatches(row{Quorum: true}, c.observe(t, l)), "the cluster must work before a failure")
		rows = c.readPrediction(t, l)
	})
	for _, f := range c.failures() {
		t.Run(f.kind+" "+f.name, func(t *testing.T) {
			at := slices.IndexFunc(rows, func(r row) bool { return r.Kind == f.kind && slices.Contains(r.Parts, f.name) })
			require.NotEqual(t, -1, at, "no row in %v", rows)
			synctest.Test(t, func(t *testing.T) {
				for _, mismatch := range c.mismatches(rows[at], c.causeFailure(t, f)) {
					t.Error(mismatch)
				}
			})
		})
	}
}

func (c *cluster) mismatches(r row, a aftermath) (all []string) {
	if r.Quorum != a.quorate {
		all = append(all, fmt.Sprintf("quorum is %t; predicted: %t", a.quorate, r.Quorum))
	}
	for _, g := range c.guests {
		if slices.Contains(r.Parts, g.sid()) { // the failed server itself
			continue
		}
		predicted, entry := r.fateOf(g.id)
		if predicted == down && (entry.Cause == "fencing_order" || entry.Cause == "ha_choice") && a.fates[g.id] == restarted {
			continue // the table has the worst order, and the worst node
		}
		misplaced := predicted == restarted && !entry.mayRunOn(a.places[g.id])
		if actual := a.fates[g.id]; actual != predicted || misplaced {
			all = append(all, fmt.Sprintf("guest %d is %s (process on %q); predicted: %s %v", g.id, actual, a.places[g.id], predicted, entry))
		}
	}
	return append(all, c.memoryMismatches(r, a)...)
}

// memoryMismatches requires a warning for a node whose guests use more memory than it has, and none for a node that
// fits their configured memory. A guest of the lab uses half of its configured memory.
func (c *cluster) memoryMismatches(r row, a aftermath) (all []string) {
	for _, n := range c.nodes {
		warned := slices.ContainsFunc(r.Restarted, func(g affectedGuest) bool { return g.Cause == "memory" && g.Target == n.name })
		assigned := a.assignedGiB[n.name]
		atRisk := slices.ContainsFunc(r.Restarted, func(g affectedGuest) bool {
			return (g.Cause == "memory" || g.Cause == "fencing_order") && g.mayRunOn(n.name)
		})
		missed := !atRisk && assigned/2 > n.memoryGiB
		needless := warned && assigned <= n.memoryGiB
		if missed || needless {
			all = append(all, fmt.Sprintf("%s has %d GiB for guests of %d GiB; shortage predicted: %t", n.name, n.memoryGiB, assigned, warned))
		}
	}
	return all
}

func (r row) fateOf(id int) (fate, affectedGuest) {
	for _, g := range slices.Concat(r.Down, r.Hung) {
		if g.ID == id {
			return down, g
		}
	}
	for _, g := range r.Restarted {
		if g.ID == id {
			return restarted, g
		}
	}
	return unchanged, affectedGuest{}
}
