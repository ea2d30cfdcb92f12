package ceph

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// labWithPointRelease has a new Ceph installed, and no daemon restarted.
func labWithPointRelease(t *testing.T) *labkit.Target {
	t.Helper()
	tgt := labRunning(t, "9.1.8", "19.2.3-pve2")
	require.NoError(t, tgt.Lab.AddUpdates(nil, "ceph"))
	for _, h := range tgt.All {
		tgt.Must(h.Name, "apt-get update && apt-get -y dist-upgrade")
	}
	return tgt
}

func planSoaked(t *testing.T, tgt *labkit.Target, soak string) []module.Change {
	t.Helper()
	changes, err := tgt.Plan(cephRestart(), `soak = "`+soak+`"`)
	require.NoError(t, err)
	return changes
}

func isSoak(c module.Change) bool { return strings.HasPrefix(c.ID, "ceph-soak/") }

// soaksAndRestarts lists the changes without the settings.
func soaksAndRestarts(changes []module.Change) string {
	var words []string
	for _, c := range changes {
		if _, daemon, ok := strings.Cut(c.ID, "/ceph-restart/"); ok {
			words = append(words, daemon)
		} else if isSoak(c) {
			words = append(words, "soak:"+c.Host)
		}
	}
	return strings.Join(words, " ")
}

func TestSoakCountsTheAgeOfTheNewCode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labWithPointRelease(t)
		require.Empty(t, lists.Filter(planSoaked(t, tgt, "0s"), isSoak))
		changes := planSoaked(t, tgt, "10m")
		require.Equal(t, "mon.pve1 soak:pve1 mon.pve2 mon.pve3 mgr.pve2 soak:pve2 mgr.pve3 mgr.pve1 osds soak:pve1 osds osds "+
			"mds.pve2 soak:pve2 mds.pve3 mds.pve1", soaksAndRestarts(changes))
		require.Equal(t, 10*time.Minute, lists.First(changes, isSoak).Impact.Takes)

		// This is also what a resume finds, if its run was cut off in the soak.
		tgt.Must("pve3", "systemctl restart ceph-mon@pve3 ceph-osd@2; sleep 240")
		changes = planSoaked(t, tgt, "10m")
		require.Regexp(t, "^soak:pve3 mon.pve1 mon.pve2 mgr.* soak:pve3 osds osds mds", soaksAndRestarts(changes))
		require.InDelta(t, 6*60, lists.First(changes, isSoak).Impact.Takes.Seconds(), 20)
		require.Regexp(t, "^mon.pve1 mon.pve2 mgr.pve2 soak:pve2 mgr.pve3 mgr.pve1 osds osds mds", soaksAndRestarts(planSoaked(t, tgt, "3m")))

		tgt.Fault(lab.Fault{Kind: "fail", Match: "^ps -o etimes", Every: true})
		require.Regexp(t, "^mon.pve1 soak:pve1 mon.pve2", soaksAndRestarts(planSoaked(t, tgt, "3m")), "an unknown age counts for nothing")
	})
}

func TestSoakEndsWithAnIncident(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labWithPointRelease(t)
		changes := planSoaked(t, tgt, "5m")
		ofOSDs := slices.IndexFunc(changes, func(c module.Change) bool { return c.ID == "ceph-soak/osd" })
		began := tgt.Lab.Clock().Elapsed()
		require.NoError(t, tgt.Apply(changes[:ofOSDs]))
		require.Greater(t, tgt.Lab.Clock().Elapsed()-began, 10*time.Minute, "the monitor and the manager have soaked")
		require.Contains(t, tgt.Must("pve1", "ceph osd dump"), "noout", "the restarts are protected again after a soak")

		tgt.Must("pve1", "systemd-run -q sh -c 'sleep 60; ceph osd dump >/root/during; systemctl kill -s SEGV ceph-osd@0'")
		began = tgt.Lab.Clock().Elapsed()
		var refused module.Refusals
		require.ErrorAs(t, tgt.Apply(changes[ofOSDs:]), &refused)
		require.Contains(t, refused[0].Problem, "daemon:pve1:ceph-osd-0")
		require.NotContains(t, refused[0].Saw, "no packages")
		require.Less(t, tgt.Lab.Clock().Elapsed()-began, 3*time.Minute)
		require.NotContains(t, tgt.Must("pve1", "cat /root/during; ceph osd dump"), "noout")
		require.Contains(t, tgt.Must("pve1", "ceph osd metadata 1; ceph osd metadata 2"), "19.2.3")
	})
}

func TestSoakLeavesAnAdminsNoout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labWithPointRelease(t)
		tgt.Must("pve1", "ceph osd set noout")
		tgt.Accepted = []string{"ceph_flags:noout"}
		tgt.Converge(cephRestart(), "")
		require.Contains(t, tgt.Must("pve1", "ceph osd dump"), "noout")
		require.NotContains(t, tgt.Must("pve1", "ceph config-key dump; ceph versions"), "pxrun")
	})
}
