package rolling_test

import (
	"testing"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// mixedSite has the policy auto in its defaults. On pve1 run a VM with a local disk (100), one that also has a snapshot (101),
// a container (102), and a container with a local disk under HA (103).
func mixedSite(nodes int) shape {
	s := shape{nodes: nodes, pve: nine, args: []string{"soak=0s"}, more: `defaults "rolling_upgrade" {
  policy     = "auto"
  containers = "auto"
  bring_home = "moved"
}
`}
	for _, g := range []guest.Spec{{ID: 100}, {ID: 101, Snapshots: []string{"before"}}, {ID: 102, Type: "lxc"}, {ID: 103, Type: "lxc"}} {
		g.Running, g.Disks = true, []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}
		s.guests = append(s.guests, placed{node: "pve1", Spec: g, ha: g.ID == 103, mayStop: g.ID != 100})
	}
	return s
}

func (w *world) countBoots() map[int]int {
	boots := map[int]int{}
	for _, g := range w.lab.Guests().List() {
		boots[g.ID] = g.Boots
	}
	return boots
}

func TestScenarioAutoIsInheritedByTheOtherRunbooks(t *testing.T) {
	onSmallSite(t, mixedSite(3), func(w *world, c *controller) {
		for _, words := range [][]string{
			{"rolling_upgrade", "--arg", "soak=0s"},
			{"rollback"},
			{"rolling_reboot", "--arg", "reboot=always", "--arg", "soak=0s"},
		} {
			before := w.countBoots()
			c.expect(done, append([]string{"apply", "--auto-approve", "-i", w.path("site.hcl"), "--limit", "pve1"}, words...)...)
			after := w.countBoots()
			require.Equal(w.t, before[100], after[100], "%s migrates the VM live", words[0])
			require.Equal(w.t, before[101]+1, after[101], "%s restarts the VM with the snapshot", words[0])
			w.requireAsBefore()
		}
		require.Empty(w.t, c.pending())
	})
}

func TestScenarioAutoStopsNoGuestOfANodeThatDoesNotReturn(t *testing.T) {
	s := mixedSite(4)
	s.more = `runbook "empty" {
  cluster = cluster.lab
  task "drain" "evacuate" {
    hosts      = [cluster.lab.pve1]
    permanent  = true
    policy     = "auto"
    containers = "auto"
  }
}
`
	onSmallSite(t, s, func(w *world, c *controller) {
		before := w.countBoots()
		drain := []string{"apply", "empty", "--auto-approve", "-i", w.path("site.hcl")}
		c.expect(refused, drain...)
		require.Equal(w.t, before, w.countBoots())
		w.requireOnFirstNode(100, 101, 102, 103)

		w.must("pve1", "qm delsnapshot 101 before")
		c.expect(done, drain...)
		require.Equal(w.t, before[101], w.countBoots()[101])
		w.requireOnFirstNode()
	})
}

func TestScenarioAutoUpgradesASingleNode(t *testing.T) {
	onSmallSite(t, smallSite(1, "policy=auto", "containers=auto"), func(w *world, c *controller) {
		code, out := c.upgrade()
		require.Zero(w.t, code, out)
		require.Equal(w.t, onceInOrder, w.powerTasks(), out)
		w.requireAsBefore()
	})
}
