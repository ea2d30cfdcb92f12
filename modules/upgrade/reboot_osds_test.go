package upgrade

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestOSDsStopBeforeTheReboot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := cephLab(t)
		const (
			allUp = "ceph osd stat | grep ' 3 up' && ceph health | grep HEALTH_OK"
			oneUp = "ceph osd stat | grep ' 2 up' && ! ceph health detail | grep 'MON_DOWN\\|PG_AVAILABILITY'"
		)
		// rebootIf stands in for the reboot, and checks the state in which it is ordered.
		rebootIf := func(state string, outcome error) error {
			return stopOSDsAndReboot(t.Context(), tgt, "pve2", func([]string) error {
				tgt.Must("pve1", state)
				return outcome
			})
		}
		labkit.Step(t, "the reboot is ordered, and does not happen", func() {
			require.NoError(t, rebootIf(oneUp, nil))
			tgt.Must("pve1", "sleep 60; "+oneUp)
			tgt.Must("pve1", "sleep 150; "+allUp)
		})
		labkit.Step(t, "the reboot cannot be ordered", func() {
			failure := errors.New("a guest has arrived")
			require.ErrorIs(t, rebootIf(oneUp, failure), failure)
			tgt.Must("pve2", "sleep 40; ! systemctl is-active pxrun-osds.timer && "+allUp)
		})
		labkit.Step(t, "another OSD fails after Ceph has agreed", func() {
			tgt.Must("pve3", "systemd-run -q --on-active=6 --timer-property=AccuracySec=100ms systemctl stop ceph-osd.target")
			var refused module.Refusals
			require.ErrorAs(t, rebootIf("false", nil), &refused)
			require.Equal(t, "ceph_unavailable", refused[0].Problem)
			tgt.Must("pve3", "systemctl start ceph-osd.target; sleep 40; "+allUp)
		})
		labkit.Step(t, "Ceph cannot spare the OSDs", func() {
			tgt.Must("pve1", "ceph osd pool set vm min_size 3; sleep 10")
			require.NoError(t, rebootIf(allUp, nil))
			require.Contains(t, strings.Join(tgt.Warnings(), "\n"), "EBUSY")
			tgt.Must("pve1", "ceph osd pool set vm min_size 2; sleep 10")
		})
		labkit.Step(t, "the node has no monitor", func() {
			tgt.Must("pve2", "pveceph mon destroy pve2; sleep 20")
			require.NoError(t, rebootIf("ceph osd stat | grep ' 3 up'", nil))
		})
	})
}
