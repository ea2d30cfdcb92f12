package rolling_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestScenarioCephsFailureGetsNoRollback(t *testing.T) {
	t.Parallel()
	crash := func(daemon string) lab.Fault {
		return lab.Fault{Kind: "daemon-crash", Target: "pve1", Value: daemon, Phase: "boot:done", After: 5 * time.Second}
	}
	for name, c := range map[string]struct {
		reboot    string
		faults    []lab.Fault
		rollsBack bool
	}{
		"a crash after the reboot": {reboot: "always", faults: []lab.Fault{crash("ceph-mgr")}},
		"an OSD stays down":        {reboot: "always", faults: []lab.Fault{{Kind: "osd-down", Value: "0", Target: "pve1", Phase: "boot:start"}}},
		"a restart fails":          {reboot: "never", faults: []lab.Fault{{Kind: "fail", Match: "^systemctl restart ceph-mon"}}},
		"another crash beside it":  {reboot: "always", faults: []lab.Fault{crash("ceph-mgr"), crash("pvestatd")}, rollsBack: true},
	} {
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, shape{nodes: 3, current: 3, pve: nine, ceph: true, out: 1}, func(w *world, admin *controller) {
				w.publishAll("ceph", "libc")
				for _, f := range c.faults {
					_, err := w.lab.AddFault(f)
					require.NoError(w.t, err)
				}
				before := w.version("pve1", "libc6")
				code, out := admin.upgrade("--arg", "on_node_failure=rollback", "--arg", "reboot="+c.reboot,
					"--arg", `canary_nodes=["pve1"]`)
				require.NotEqual(w.t, done, code, out)
				require.Equal(w.t, c.rollsBack, before == w.version("pve1", "libc6"), out)
				if !c.rollsBack {
					_, status := admin.run("status", "-i", w.path("site.hcl"))
					require.NotContains(w.t, out+status, "apply rollback --")
					require.NotContains(w.t, status, "apply rollback")
				}
			})
		})
	}
}

func TestScenarioPlanCountsCephsSoaks(t *testing.T) {
	onSmallSite(t, shape{nodes: 3, current: 3, pve: nine, ceph: true, out: 1}, func(w *world, c *controller) {
		w.publishAll("ceph")
		for _, node := range w.shape.names() {
			w.must(node, "apt-get update")
		}
		// One soak for each node, and one each for the monitors, managers and OSDs.
		require.Regexp(w.t, `How long +about 6 h.*including 6 h of soak`, w.onSite(c, "plan rolling_upgrade --arg soak=1h"))
	})
}

func TestScenarioKilledBetweenOSDStopAndReboot(t *testing.T) {
	onSmallSite(t, shape{nodes: 3, current: 3, pve: nine, ceph: true, out: 1}, func(w *world, c *controller) {
		boot := w.lab.Machine("pve1").BootID()
		wait := c.start("apply", "rolling_reboot", "--arg", "reboot=always", "--limit", "pve1")
		w.must("pve1", "while systemctl is-active -q ceph-osd@0; do sleep 1; done")
		next := c.kill()
		wait()
		w.pass(20 * time.Second)
		require.Equal(w.t, boot, w.lab.Machine("pve1").BootID())

		next.expect(done, "resume", "--auto-approve")
		require.NotEqual(w.t, boot, w.lab.Machine("pve1").BootID())
		require.Empty(w.t, next.pending())
		w.must("pve1", "ceph health | grep HEALTH_OK")
	})
}
