package rolling_test

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/releases"
	labreleases "github.com/pxrun/pxrun/lab/releases"
	"github.com/stretchr/testify/require"
)

// The tables are global, so the test runs in a process of its own.
func TestANewCephReleaseIsOneRowInEachTable(t *testing.T) {
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	const isChild = "PXRUN_TEST_NEW_RELEASE"
	if os.Getenv(isChild) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
		child.Env = append(os.Environ(), isChild+"=1")
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	last := labreleases.Ceph[len(labreleases.Ceph)-1]
	major, from := last.Major+1, last.Versions[9]
	version := fmt.Sprintf("%d.2.0-pve1", major)
	releases.Ceph = append(releases.Ceph, releases.Release{Major: major, Name: "zebra", PVE: []int{9}, From: from})
	labreleases.Ceph = append(labreleases.Ceph, labreleases.CephRelease{Major: major, Name: "zebra", Hash: last.Hash, Versions: map[int]string{9: version}})

	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, bare(installZebra), 1)
		defer func() { require.Empty(t, w.watch.end()) }()
		w.onSite(w.controller(), "apply install --auto-approve")
		require.Contains(t, w.must("pve3", "ceph-mon --version"), "zebra")
	})
	upgrade := func(t *testing.T, speed float64, command string) (versions string) {
		w := newWorld(t, shape{nodes: 3, current: 3, pve: "9.3.1", ceph: true, out: 1, speed: speed}, 1)
		defer func() { require.Empty(t, w.watch.end()) }()
		w.useCeph(from)
		w.onSite(w.controller(), command+" ceph_upgrade --arg to=zebra --arg soak=0s")
		return w.must("pve1", "ceph versions; ceph osd dump -f json")
	}
	synctest.Test(t, func(t *testing.T) {
		require.NotContains(t, upgrade(t, 0, "apply --auto-approve"), last.Name)
	})
	require.NotContains(t, upgrade(t, 60, "rehearse --speed 200"), "zebra") // a rehearsal has sockets, so it needs the real clock
}

const installZebra = `
runbook "install" {
  task "ceph_install" "packages" {
    version    = "zebra"
    repository = "no-subscription"
  }
}
`
