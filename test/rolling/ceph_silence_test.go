package rolling_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var cephWithTwoSchedules = shape{nodes: 3, current: 3, pve: nine, ceph: true, out: 1, more: `
schedule "summer" {
  runbook = runbook.rolling_upgrade
  cron    = "0 2 1 7 *"
}
schedule "winter" {
  runbook = runbook.rolling_upgrade
  cron    = "0 2 1 12 *"
}
`}

// timeCommand returns the output of a command, and the simulated time that it takes.
func (w *world) timeCommand(c *controller, command string) (string, time.Duration) {
	began := w.lab.Clock().Elapsed()
	_, out := c.run(append(strings.Fields(command), "-i", w.path("site.hcl"))...)
	return out, w.lab.Clock().Elapsed() - began
}

func (w *world) readinessIn(out string) []readiness.Readiness {
	var status struct{ Readiness []readiness.Readiness }
	require.NoError(w.t, json.NewDecoder(strings.NewReader(out)).Decode(&status), out)
	return status.Readiness
}

func TestStatusWaitsOnceForASilentCeph(t *testing.T) {
	onSmallSite(t, cephWithTwoSchedules, func(w *world, c *controller) {
		onAllNodes := func(script string) {
			for _, node := range w.shape.names() {
				w.must(node, script+node)
			}
		}
		healthy := map[string]time.Duration{}
		for _, command := range []string{"status --json", "status --failures", "status --no-readiness"} {
			_, healthy[command] = w.timeCommand(c, command)
		}
		for _, outage := range []struct {
			name  string
			begin func()
			ceph  string
		}{
			{"managers just stopped", func() {
				onAllNodes("systemctl start ceph-mgr@")
				w.pass(time.Minute)
				onAllNodes("systemctl stop ceph-mgr@")
			}, "HEALTH_OK"},
			{"no manager", func() { w.pass(time.Minute) }, "HEALTH_WARN"},
			{"no quorum", func() {
				stopTwoMonitors(w, "")
				w.pass(time.Minute)
			}, "unknown"},
		} {
			for command, usual := range healthy {
				outage.begin()
				out, took := w.timeCommand(c, command)
				w.t.Logf("%s: %s: %s, healthy %s", outage.name, command, took, usual)
				assert.LessOrEqual(w.t, took, usual+15*time.Second, "%s: %s", outage.name, command)
				assert.NotContains(w.t, out, "#versions")
				if !strings.HasSuffix(command, "--json") {
					continue
				}
				assert.Regexp(w.t, `"health": ?"`+outage.ceph, out)
				answers := w.readinessIn(out)
				require.Len(w.t, answers, 2)
				for _, answer := range answers {
					assert.Equal(w.t, readiness.Blocked, answer.State, "%s: %s", outage.name, answer.Reason)
					assert.Contains(w.t, answer.Names(), "ceph_unavailable", outage.name)
					assert.Equal(w.t, outage.ceph != "unknown", answer.Complete(), "only a plan shows that other obstacles are gone")
				}
			}
			if outage.ceph != "HEALTH_OK" {
				out, took := w.timeCommand(c, "schedule check --here")
				w.t.Logf("%s: schedule check: %s", outage.name, took)
				assert.Regexp(w.t, `(?s)summer\) would be refused: [^\n]*ceph_unavailable.*winter\) would be refused`, out)
			}
		}
	})
}

func TestOnlyStatusIsImpatientWithCeph(t *testing.T) {
	onSmallSite(t, cephWithTwoSchedules, func(w *world, c *controller) {
		for command, want := range map[string]string{"plan rolling_reboot --arg reboot=always": "3 nodes in 3 batches", "schedule check --here": "could run now"} {
			for _, node := range w.shape.names() {
				w.must(node, "systemctl stop ceph-mgr@"+node)
			}
			w.must("pve1", "systemd-run -q sh -c 'sleep 18; systemctl start ceph-mgr@pve1'")
			out, took := w.timeCommand(c, command)
			assert.Greater(w.t, took, 15*time.Second)
			assert.Contains(w.t, out, want)
			assert.NotContains(w.t, out, "refused")
		}

		_, err := w.lab.AddFault(lab.Fault{Kind: "ceph-hang", Target: "pve1"})
		require.NoError(w.t, err)
		out, _ := w.timeCommand(c, "status --no-readiness")
		assert.Contains(w.t, out, "HEALTH_OK", "another node asks for the one that is cut off")
	})
}
