package rolling_test

import (
	"strings"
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

func TestScenarioCephUpgradeKeepsTheRepositoryOnlyAfterAnInstallation(t *testing.T) {
	inWorld(t, shape{nodes: 3, current: 3, pve: "9.3.1", ceph: true, out: 1}, func(t *testing.T, w *world) {
		w.useCeph("19.2.6-pve1")
		c := w.controller()
		requireRepository := func(release, out string) {
			t.Helper()
			for _, node := range w.shape.names() {
				require.Contains(t, w.must(node, "cat /etc/apt/sources.list.d/ceph.sources"), release, "%s\n%s", node, out)
			}
		}
		resumeWith := func(f lab.Fault) func() (int, string) {
			require.NoError(t, w.lab.ClearFault(0))
			_, err := w.lab.AddFault(f)
			require.NoError(t, err)
			return c.start("resume", "--auto-approve")
		}

		w.must("pve2", "apt-mark hold ceph-mon")
		_, out := c.run("apply", "--auto-approve", "ceph_upgrade", "-i", w.path("site.hcl"), "--arg", "to=tentacle", "--arg", "soak=0s")
		requireRepository("squid", out)
		require.Empty(t, c.pending())
		w.must("pve2", "apt-mark unhold ceph-mon")

		wait := resumeWith(lab.Fault{Kind: "slow", Target: "pve2", Match: "^apt-get .*update", Value: "30s"})
		w.until(func() bool {
			return strings.Contains(w.must("pve2", "cat /etc/apt/sources.list.d/ceph.sources"), "tentacle")
		})
		c.interrupt()
		_, out = wait()
		requireRepository("squid", out)

		_, out = resumeWith(lab.Fault{Kind: "fail", Target: "pve3", Match: "^apt-get .*update", Every: true})()
		requireRepository("squid", out)

		code, out := resumeWith(lab.Fault{Kind: "fail", Target: "pve2", Match: "^apt-get .*force-confold"})()
		require.NotEqual(t, done, code, out)
		requireRepository("tentacle", out)
		c.expect(done, "resume", "--auto-approve")
	})
}

// useCeph installs a version of Ceph, and a storage library that suits later releases.
func (w *world) useCeph(version string) {
	_, err := w.lab.AddFault(lab.Fault{Kind: "ceph-version", Value: version})
	require.NoError(w.t, err)
	w.publishAll("libpve-storage-perl=9.1.9")
	for _, node := range w.shape.names() {
		w.must(node, "apt-get update && apt-get -y install libpve-storage-perl")
	}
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
