package upgrade

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheNodeWithTheDeadDiskMayLeave(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := cephLab(t)
		refusedFor := func(permanent bool) (problems []string) {
			for _, r := range blockRefusals(t, tgt, drainArgs{Permanent: permanent}) {
				problems = append(problems, r.Problem)
			}
			return problems
		}
		tgt.Fault(lab.Fault{Kind: "osd-down", Value: "1"}) // on pve2
		for _, command := range []string{"sleep 30", "ceph osd out 1; sleep 30"} {
			tgt.Must("pve1", command)
			require.Equal(t, []string{"ceph:OSD_DOWN:osd.1"}, refusedFor(false), command)
			require.Empty(t, refusedFor(true), command)
			_, err := tgt.Plan(drainModule(), "permanent = true\nwait = \"0s\"")
			require.NoError(t, err, command)
		}
		tgt.Fault(lab.Fault{Kind: "pg-stuck", Value: "vm"})
		require.Contains(t, refusedFor(true), "ceph_recovery", "the dead disk does not explain this")

		require.NoError(t, tgt.Lab.ClearFault(0))
		tgt.Must("pve1", "ceph osd in 1; sleep 120")
		tgt.Fault(lab.Fault{Kind: "osd-down", Value: "2"})
		tgt.Must("pve1", "sleep 30; ceph osd out 2; sleep 30")
		require.Equal(t, []string{"ceph:OSD_DOWN:osd.2"}, refusedFor(true))
		require.Equal(t, "pxrun apply replace_osd --arg osd=2", blockRefusals(t, tgt, drainArgs{})[0].Fix)
	})
}

func TestNooutEndsWhenANodeIsBackWithoutItsDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := cephLab(t)
		const set = `{"pve2":["noout"]}`
		tgt.Converge(drainModule(), "")
		labkit.Step(t, "a stopped OSD keeps it", func() {
			tgt.Must("pve2", "systemctl stop ceph-osd@1; sleep 30")
			require.ErrorContains(t, tgt.Apply(wellPlan(t, tgt, `within = "20s"`)), "systemctl start ceph-osd@1")
			require.Equal(t, set, flagsOn(tgt))
			tgt.Must("pve2", "systemctl start ceph-osd@1; sleep 30")
		})
		labkit.Step(t, "a dead one ends it", func() {
			tgt.Fault(lab.Fault{Kind: "osd-down", Value: "1"})
			tgt.Must("pve2", "sleep 30")
			began := tgt.Lab.Clock().Elapsed()
			err := tgt.Apply(wellPlan(t, tgt, ""))
			require.Less(t, tgt.Lab.Clock().Elapsed()-began, time.Minute)
			var refusals module.Refusals
			require.ErrorAs(t, err, &refusals)
			require.Len(t, refusals, 1)
			require.Contains(t, refusals[0].Fix, "replace_osd --arg osd=1")
			require.ErrorAs(t, err, new(*module.RevertedError))
			require.Equal(t, "{}", flagsOn(tgt))
		})
		labkit.Step(t, "the admin's stays", func() {
			tgt.Must("pve1", "ceph osd set-group noout pve2")
			require.Error(t, tgt.Apply(wellPlan(t, tgt, "")))
			tgt.Converge(release(), "")
			require.Equal(t, set, flagsOn(tgt))
		})
	})
}
