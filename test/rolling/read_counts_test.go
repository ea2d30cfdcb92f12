package rolling_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScenarioAnUndrainedUpgradeKeepsItsBudgetOfReads(t *testing.T) {
	site := three(func(s *shape) {
		s.current = 3
		s.args = []string{"drain=auto", "soak=0s"}
	})
	onSmallSite(t, site, func(w *world, c *controller) {
		require.NoError(w.t, w.lab.AddUpdates(nil, "pve-docs=9.9.1"))
		w.shape.eager = true
		recorded := w.recordScripts("pve3")
		code, out := c.upgrade()
		require.Zero(w.t, code, out)
		counts := map[string]int{}
		for _, answers := range recorded() {
			for name := range answers.All() {
				counts[name]++
			}
		}
		// Each question is counted by a read that only it makes.
		for _, budget := range []struct {
			question, read string
			most           int
		}{
			{"the state of the packages", "exposure", 10},
			{"the gates", "workers", 9},
			{"the guests and the capacity", "cpu", 5},
			{"corosync's votes", "quorum", 12},
			{"corosync's links", "links", 18},
			{"corosync's statistics", "stats", 4},
			{"incidents", "i_boots", 8},
			{"the complete health", "h_cert", 2},
		} {
			assert.Positive(w.t, counts[budget.read], budget.question)
			assert.LessOrEqual(w.t, counts[budget.read], budget.most, budget.question)
		}
	})
}
