package rolling_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

// The controller is killed again and again, each time a little later, until a run gets to the end.
func TestScenarioCephUpgradeSurvivesKills(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, shape{nodes: 3, current: 3, pve: eight, ceph: true, out: 1}, 1)
		defer func() { require.Empty(t, w.watch.end()) }()
		for _, node := range w.shape.names() {
			w.must(node, "pveceph mds create")
		}
		w.must("pve1", "pveceph fs create --pg_num 32 && ceph fs set cephfs max_mds 2 && ceph osd pool set cephfs_metadata pg_autoscale_mode off && sleep 30")
		_, err := w.lab.AddFault(lab.Fault{Kind: "ceph-version"})
		require.NoError(t, err)

		apply := []string{"apply", "--auto-approve", "ceph_upgrade", "-i", w.path("site.hcl"), "--arg", "to=squid", "--arg", "soak=10s"}
		c, command, kills := w.controller(), apply, 0
		for {
			require.Less(t, kills, 40)
			next, code, out := c.runFor(time.Duration(4+kills)*time.Second, command)
			if next == nil {
				require.Equal(t, done, code, out)
				break
			}
			c, command, kills = next, []string{"resume", "--auto-approve"}, kills+1
		}
		require.Greater(t, kills, 10)
		require.Empty(t, c.pending())
		w.must("pve1", `ceph health | grep HEALTH_OK && ceph fs dump -f json | grep '"max_mds":2'`)
		state := w.must("pve1", "ceph versions; ceph osd dump -f json; ceph config-key dump; ls /etc/apt/sources.list.d")
		require.NotRegexp(t, "reef|noout|pxrun", state)
		code, out := c.run(apply...)
		require.Equal(t, done, code, out)
		require.Contains(t, out, "No changes.")
	})
}

// runFor kills a command that outlasts a limit, and then returns the controller that takes over.
func (c *controller) runFor(limit time.Duration, command []string) (next *controller, code int, out string) {
	ended := make(chan struct{})
	var killer conc.WaitGroup
	killer.Go(func() {
		select {
		case <-ended:
		case <-time.After(limit):
			next = c.kill()
		}
	})
	code, out = c.run(command...)
	close(ended)
	killer.Wait()
	return next, code, out
}
