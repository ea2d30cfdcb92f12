package rolling_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// autoSite lets a test run a script on a node right after its installation.
const autoSite = `
defaults "rolling_upgrade" { drain = "auto" }
hook "rolling_upgrade" "after_upgrade" {
  task "command" "try" { run = "test ! -e /root/after || sh /root/after" }
}`

func TestScenarioUpdatesBesideTheGuests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, three(func(s *shape) { s.current, s.args, s.more = 3, []string{"soak=10s"}, autoSite }), 1)
		w.watch.end() // it wants nodes empty
		c := w.controller()
		says := func(want int, texts ...string) func(int, string) {
			return func(code int, out string) {
				t.Helper()
				require.Equal(t, want, code, out)
				for _, text := range texts {
					require.Contains(t, out, text)
				}
			}
		}
		publish := func(updates ...string) { require.NoError(t, w.lab.AddUpdates(nil, updates...)) }
		refresh := func() {
			for _, node := range w.shape.names() {
				w.must(node, "apt-get update")
			}
		}
		const state = "cat /proc/sys/kernel/random/boot_id; qm list; pct list"
		before := w.must("pve1", state)

		publish("pve-docs=9.9.1", "pve-ha-manager=5.9.1")
		says(done, "perhaps a drain and a reboot", "needs no drain")(c.upgrade())

		publish("pve-docs=9.9.2")
		refresh()
		says(done, "1 package, no reboot", `With drain = "auto", this run would avoid 3 drains`)(
			c.runbook("plan", "--arg", "drain=always", "--arg", "containers=restart_container"))
		w.must("pve1", "echo false >/root/after")
		says(5, "1 package, no migrations", "rolled back on pve1")(c.upgrade("--arg", "on_node_failure=rollback"))

		// A reboot turns out to be due, and the run is resumed.
		publish("pve-docs=9.9.3")
		refresh()
		w.must("pve1", "echo 'touch /var/lib/dpkg/info/amd64-microcode.list; rm /root/after; false' >/root/after")
		says(5)(c.upgrade())
		says(done, "a reboot is needed, but was skipped because the plan did not show")(c.resume())

		// The container stops the run before any node changes.
		w.must("pve1", "rm /var/lib/dpkg/info/amd64-microcode.list")
		publish("libc6=2.41-99")
		code, out := c.upgrade()
		require.NotEqual(t, done, code, out)
		require.NotContains(t, w.must("pve3", "dpkg-query -W libc6"), "-99")
		require.Equal(t, before, w.must("pve1", state))
		says(done, "reboot: libc6", "; 3 reboots")(c.runbook("plan", "--arg", "containers=restart_container"))
	})
}
