package rolling_test

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func TestAClusterStopFindsAGuestWithOSDs(t *testing.T) {
	s := shape{nodes: 1, pve: nine, guests: []placed{onStorage("local-lvm", guest.Spec{ID: 200, Options: map[string]string{
		"net0": "virtio=BC:24:11:00:00:01,bridge=vmbr0", "ipconfig0": "ip=192.0.2.80/24",
	}})}}
	onSmallSite(t, s, func(w *world, c *controller) {
		w.must("pve1", `printf '\nrbd: own\n\tpool own\n' >>/etc/pve/storage.cfg`)
		plan := func() string {
			code, out := c.run("plan", "cluster_stop", "-i", w.path("site.hcl"))
			require.Zero(w.t, code, out)
			return out
		}
		require.NotContains(w.t, plan(), "depends on vm 200")
		w.lab.Machine("pve1").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if p.Name() != "ss" {
				return 0, false
			}
			p.Println("Recv-Q\n0 0 192.0.2.11:40000 192.0.2.80:6800 cgroup:/ <->")
			return 0, true
		})
		require.Contains(w.t, plan(), "depends on vm 200")
	})
}
