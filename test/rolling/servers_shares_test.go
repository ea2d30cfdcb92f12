package rolling_test

import (
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

// exportFromPve1 adds the storage tank, which pve1 serves under its name, and starts VM 300 with a disk there.
func (w *world) exportFromPve1(clientNode string) {
	exports := []storage.Export{{Kind: "nfs", Name: "/srv/tank"}}
	require.NoError(w.t, w.lab.Storage().Serve(w.t.Context(), w.lab.Machine("pve1"), exports))
	w.must("pve1", "pvesm add nfs tank --server pve1 --export /srv/tank --content images")
	w.must(clientNode, "qm create 300 --memory 512 --scsi0 tank:1 --start 1 && sleep 20")
}

func TestServersThatAreNodesStayUpForTheirClients(t *testing.T) {
	s := shape{nodes: 3, pve: nine, more: `
runbook "boot" {
  cluster = cluster.lab
  hosts   = [cluster.lab.pve1]
  task "reboot" "now" { mode = "always" }
}
runbook "drill" {
  cluster = cluster.lab
  task "failover_drill" "now" {
    node    = cluster.lab.pve1
    confirm = "pve1"
  }
}`}
	onSmallSite(t, s, func(w *world, c *controller) {
		w.exportFromPve1("pve2")
		for _, command := range [][]string{
			{"plan", "boot"}, {"plan", "drill"}, {"plan", "rolling_upgrade"}, {"maintenance", "pve1", "--auto-approve"},
			{"plan", "replace_node", "--arg", "node=pve1", "--arg", "runbook=boot"},
		} {
			code, out := c.run(append(command, "-i", w.path("site.hcl"))...)
			require.Equal(w.t, refused, code, out)
			require.Contains(w.t, out, "infrastructure:pve1:clients", command)
		}
		w.must("pve2", "qm shutdown 300")
		c.applies("boot")
	})
}

func TestScenarioServersThatAreNodes(t *testing.T) {
	onSmallSite(t, shape{nodes: 3, pve: nine}, func(w *world, c *controller) {
		w.exportFromPve1("pve1")
		code, out := c.upgrade()
		require.Equal(w.t, refused, code, out)
		require.Contains(w.t, out, `"300" = "shutdown"`)

		out = c.applies("rolling_upgrade", "--arg", `guests={"300"="shutdown"}`)
		require.NotContains(w.t, out, "although the guest can migrate")
		c.applies("cluster_stop")
		c.applies("cluster_start")
		require.Equal(w.t, []string{"pve1"}, w.lab.Guests().Where(300))
	})
}

func TestScenarioServersOfMountedShares(t *testing.T) {
	for name, interrupted := range map[string]bool{"in one run": false, "resumed": true} {
		s := nasSite(3)
		s.guests[1] = onStorage("local-lvm", guest.Spec{ID: 100, Type: "lxc", OnBoot: true, Options: map[string]string{"mp0": "/mnt/m,mp=/m"}})
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, s, func(w *world, c *controller) {
				w.must("pve1", "pvesm remove san")
				for _, node := range s.names() {
					w.must(node, `umount /mnt/pve/san; mkdir -p /mnt/m && echo "192.0.2.90:/srv/san /mnt/m nfs _netdev 0 0" >>/etc/fstab &&
						mount /mnt/m`)
				}
				if interrupted {
					_, err := w.lab.AddFault(lab.Fault{Kind: "die", Phase: "apt:setup", Target: "pve1"})
					require.NoError(w.t, err)
				}
				code, out := c.upgrade()
				want := clientsFirst
				if interrupted {
					require.NotZero(w.t, code, out)
					require.Equal(w.t, clientsFirst, w.powerTasks(), out)
					want += ", " + clientsFirst
					w.must("pve1", "dpkg --configure -a")
					code, out = c.run("resume", "--auto-approve", "-i", w.path("site.hcl"))
				}
				require.Zero(w.t, code, out)
				require.Equal(w.t, want, w.powerTasks(), out)
				w.must("pve1", "mountpoint /mnt/m")
				w.requireAsBefore()
			})
		})
	}
}
