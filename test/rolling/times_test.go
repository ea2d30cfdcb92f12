package rolling_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/require"
)

// allThree upgrades every node, over a network with latency, and polls as on real nodes.
func allThree(s *shape) {
	s.current = 0
	s.rtt = time.Millisecond
	s.eager = true
}

// BenchmarkUpgradeTimes prints the report's table of times for an upgrade, and its sums as metrics. All are simulated seconds.
func BenchmarkUpgradeTimes(b *testing.B) {
	for _, c := range []struct {
		name  string
		shape shape
	}{
		{"mixed", three(allThree)},
		{"without-HA", three(allThree, noHA)},
		{"mixed-with-Ceph", three(allThree, withCeph)},
	} {
		b.Run(c.name, func(b *testing.B) {
			var page report.Page
			var text string
			for b.Loop() {
				runAsTest(b, func(t *testing.T) {
					inWorld(t, c.shape, func(t *testing.T, w *world) {
						operator := w.controller()
						code, out := operator.upgrade()
						require.Equal(t, done, code, out)
						page = operator.report(t)
						_, text = operator.run("report")
					})
				})
			}
			_, table, _ := strings.Cut(text, "## Where the time went")
			table, _, _ = strings.Cut(table, "\n\n##")
			b.Log(table)
			sums := map[string]time.Duration{"run": page.Ended.Sub(page.Began)}
			for _, node := range page.Times {
				for part, took := range node.Parts {
					sums[part] += took
				}
			}
			for name, took := range sums {
				b.ReportMetric(took.Seconds(), name+"-s")
			}
			b.ReportMetric(0, "ns/op") // hides the lab's own speed
		})
	}
}

// runAsTest gives a benchmark the testing.T that simulated time needs.
func runAsTest(b *testing.B, test func(*testing.T)) {
	matchAll := func(_, _ string) (bool, error) { return true, nil }
	require.True(b, testing.RunTests(matchAll, []testing.InternalTest{{Name: "simulation", F: test}}))
}

// timesOf checks that the parts of each node add up to the time of its turns, and returns them by node.
func timesOf(t *testing.T, page report.Page) map[string]map[string]time.Duration {
	t.Helper()
	turns := map[string]time.Duration{}
	for _, turn := range page.Turns {
		turns[turn.Host] += turn.Took
	}
	parts := map[string]map[string]time.Duration{}
	for _, node := range page.Times {
		var sum time.Duration
		for _, took := range node.Parts {
			sum += took
		}
		require.Equal(t, turns[node.Host], sum, node.Host)
		require.Equal(t, node.Took, sum, node.Host)
		parts[node.Host] = node.Parts
	}
	return parts
}

// The report knows changes by their IDs and waits by their gates, so this test fails if the modules rename them.
func TestReportDividesTheTimeOfAnUpgrade(t *testing.T) {
	inWorld(t, three(withCeph, both), func(t *testing.T, w *world) {
		c := w.controller()
		code, out := c.upgrade()
		require.Equal(t, done, code, out)
		page := c.report(t)
		parts := timesOf(t, page)["pve1"]
		for _, phase := range page.Phases {
			if part := map[string]string{"upgrade": "installation", "reboot": "reboot"}[phase.Name]; phase.Host == "pve1" && part != "" {
				require.InDelta(t, phase.Took.Seconds(), parts[part].Seconds(), 15, part)
			}
		}
		longest := map[string]time.Duration{} // migration of pve1, out and back
		var all time.Duration
		for _, move := range page.Moves {
			if move.Why == "drain" && move.From == "pve1" || move.Why == "return" && move.To == "pve1" {
				longest[move.Why] = max(longest[move.Why], move.Took)
				all += move.Took
			}
		}
		require.GreaterOrEqual(t, parts["migrations"], longest["drain"]+longest["return"])
		require.LessOrEqual(t, parts["migrations"], all+5*time.Second)
		require.Equal(t, 10*time.Second, parts["soak"])
		require.Greater(t, parts["ha_and_ceph"], 15*time.Second)
		require.Less(t, parts["other"], 2*time.Second)
	})
}

func TestReportCountsTheCanarysTestAsSoak(t *testing.T) {
	idleCanary := func(s *shape) { s.guests = s.guests[3:] }
	inWorld(t, three(both, idleCanary, with("soak=1m")), func(t *testing.T, w *world) {
		c := w.controller()
		code, out := c.upgrade()
		require.Equal(t, done, code, out)
		require.InDelta(t, 60+60, timesOf(t, c.report(t))["pve2"]["soak"].Seconds(), 5, "the test and its own soak\n"+out)
	})
}
