package rolling_test

import (
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const stageNetwork = `sed s/192.0.2.11/192.0.2.99/ /etc/network/interfaces >/etc/network/interfaces.new`

func TestAStagedNetworkIsRefusedBeforeTheDrain(t *testing.T) {
	inWorld(t, three(), func(t *testing.T, w *world) {
		c := w.controller()
		w.must("pve1", stageNetwork)
		site := w.path("site.hcl")
		code, out := c.upgrade()
		require.Equal(t, refused, code, out)
		require.Contains(t, out, "network:pending")
		require.Contains(t, c.expect(refused, "maintenance", "pve1", site, "--auto-approve", "--arg", "containers=shutdown"), "network:pending")
		require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(100))
		_, out = c.run("status", "-i", site)
		require.Contains(t, out, "interfaces.new")

		code, out = c.upgrade("--accept", "next_boot:*:network:pending")
		require.Equal(t, partly, code, out)
		require.Contains(t, out, "pve1 is back in the cluster, but pxrun has not reached it")
		require.NotContains(t, out, "if the node hangs, power it off")
		_, out = c.run("status", "-i", site)
		require.Contains(t, out, "do not power off the node")
	})
}

func TestANetworkStagedDuringTheDrainStopsTheReboot(t *testing.T) {
	inWorld(t, three(), func(t *testing.T, w *world) {
		c := w.controller()
		boot := w.lab.Machine("pve1").BootID()
		wait := c.start("apply", "rolling_upgrade", "-i", w.path("site.hcl"), "--auto-approve", "--arg", "containers=restart_container")
		w.until(w.has("pve1", "/var/lib/pxrun/rolling.json"))
		w.must("pve1", stageNetwork)
		code, out := wait()
		require.Equal(t, partly, code, out)
		require.Contains(t, out, "network:pending")
		require.Equal(t, boot, w.lab.Machine("pve1").BootID())

		w.must("pve1", "rm /etc/network/interfaces.new")
		c.expect(done, "resume", "--auto-approve")
	})
}

func TestScenarioNoCommandReleasesANodeWhoseNextKernelLacksADriver(t *testing.T) {
	inWorld(t, three(), func(t *testing.T, w *world) {
		const problem = "next_boot:pve1:dkms:r8125:missing"
		c, site := w.controller(), w.path("site.hcl")
		_, err := w.lab.AddFault(lab.Fault{Kind: "dkms-broken", Target: "pve1"})
		require.NoError(t, err)
		code, out := c.upgrade("--arg", "reboot=never")
		require.Equal(t, partly, code, out)
		require.Contains(t, out, problem)
		for _, command := range [][]string{{"resume", "--auto-approve"}, {"apply", "release_nodes", "--auto-approve"}, {"release", "--all"}} {
			require.Contains(t, c.expect(refused, append(command, "-i", site)...), problem)
		}
		w.must("pve2", "ha-manager status | grep 'pve1.*maintenance'")
		c.expect(done, "release", "--all", "-i", site, "--accept", problem)
	})
}

func TestAHalfUpgradedNodeThatIsOffStaysOut(t *testing.T) {
	inWorld(t, three(), func(t *testing.T, w *world) {
		c := w.controller()
		_, err := w.lab.AddFault(lab.Fault{Kind: "power-off", Target: "pve1", Phase: "apt:unpack:qemu-server"})
		require.NoError(t, err)
		code, out := c.upgrade()
		require.Equal(t, partly, code, out)
		out = c.expect(refused, "release", "--all", "-i", w.path("site.hcl"))
		require.Contains(t, out, "may not have finished")
		require.Contains(t, out, "--allow-unfinished pve1")
		w.must("pve2", "ha-manager status | grep 'pve1.*maintenance'")
	})
}

func TestScenarioNoNodeRestartsInAHalfDoneCephUpgrade(t *testing.T) {
	inWorld(t, shape{nodes: 3, current: 3, pve: eight, ceph: true, out: 1}, func(t *testing.T, w *world) {
		c := w.controller()
		_, err := w.lab.AddFault(lab.Fault{Kind: "ceph-version"})
		require.NoError(t, err)
		site := w.path("site.hcl")
		wait := c.start("apply", "--auto-approve", "ceph_upgrade", "-i", site, "--arg", "to=squid")
		w.until(func() bool { _, code := w.on("pve2", "ceph versions | grep squid"); return code == 0 })
		c.interrupt()
		wait()

		_, out := c.run("status", "-i", site)
		require.Contains(t, out, "ceph_upgrade --arg to=squid")
		require.NotContains(t, out, "if no one is working on a node")
		code, out := c.upgrade("--arg", "reboot=always", "--limit", "pve3")
		require.Equal(t, refused, code, out)
		require.Contains(t, out, "the upgrade of Ceph to squid is unfinished")
	})
}
