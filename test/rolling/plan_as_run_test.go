package rolling_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestScenarioAnAcceptedMaintenanceOutlastsTheUpgrade(t *testing.T) {
	t.Parallel()
	const args = " rolling_upgrade --arg soak=0s --accept maintenance:pve2"
	hold := func(w *world) {
		w.publishAll("kernel")
		w.must("pve1", "ha-manager crm-command node-maintenance enable pve2; sleep 60")
	}
	cluster := func(nodes int) shape {
		g := guest.Spec{ID: 100, Running: true, Disks: []guest.Disk{{Storage: "san", SizeGiB: 1}}}
		return shape{nodes: nodes, current: nodes, pve: nine, out: 1, guests: []placed{{node: "pve1", Spec: g, ha: true}}}
	}
	t.Run("three nodes", func(t *testing.T) {
		onSmallSite(t, cluster(3), func(w *world, c *controller) {
			hold(w)
			code, out := c.run(strings.Fields("plan" + args + " -i " + w.path("site.hcl"))...)
			require.Equal(w.t, refused, code, out)
			require.Contains(w.t, out, "votes:pve3")
			w.onSite(c, "apply"+args+" --auto-approve --limit pve2")
		})
	})
	t.Run("five nodes", func(t *testing.T) {
		onSmallSite(t, cluster(5), func(w *world, c *controller) {
			hold(w)
			w.onSite(c, "apply"+args+" --auto-approve")
			require.Contains(w.t, w.must("pve1", "ha-manager status"), "lrm pve2 (maintenance")
		})
	})
}

func TestScenarioAShareOfNodesDoesNotShrink(t *testing.T) {
	onSmallSite(t, shape{nodes: 5, current: 5, pve: nine, out: 2}, func(w *world, c *controller) {
		w.publishAll("kernel")
		out := w.onSite(c, "apply rolling_upgrade --auto-approve --arg soak=0s --arg max_unavailable=40%")
		require.Regexp(w.t, `(?m)^> pve.*\n> pve`, out)
	})
}

func TestScenarioOnlyADrainAsksForAReplica(t *testing.T) {
	t.Parallel()
	for update, want := range map[string]int{"libpve-common-perl=9.1.30": done, "kernel": refused} {
		t.Run(update, func(t *testing.T) {
			g := guest.Spec{ID: 200, Type: "lxc", Running: true, Disks: []guest.Disk{{Storage: "tank", SizeGiB: 1}}}
			s := shape{nodes: 2, current: 2, arbiter: true, zfs: true, pve: nine, out: 1, guests: []placed{{node: "pve2", Spec: g}}}
			onSmallSite(t, s, func(w *world, c *controller) {
				w.must("pve2", "pvesr create-local-job 200-0 pve1 && pvesr run --id 200-0 && pvesr disable 200-0")
				w.pass(time.Hour)
				w.publishAll(update)
				before := w.must("pve1", "dpkg-query -W")
				const command = "apply rolling_upgrade --auto-approve --arg soak=0s --arg drain=auto --arg containers=restart_container -i "
				code, out := c.run(strings.Fields(command + w.path("site.hcl"))...)
				require.Equal(w.t, want == done, code == done, out)
				require.Equal(w.t, want == done, before != w.must("pve1", "dpkg-query -W"), out)
				require.Equal(w.t, want == refused, strings.Contains(out, "problem: replication:200-0"), out)
			})
		})
	}
}
