package ceph

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestANodeGetsItsLostDaemonsBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labSmall(t, nil)
		tgt.Converge(cephInit(), labWhole)
		id := tgt.Must("pve1", `printf %s "$(cat /var/lib/ceph/osd/*/whoami)"`)
		tgt.Must("pve1", "systemctl stop ceph.target; rm -r /var/lib/ceph/* /etc/ceph/ceph.conf")
		tgt.Must("pve1", "apt-get -y remove ceph ceph-mon ceph-volume && sleep 30")

		tgt.Fault(lab.Fault{Kind: "fail", Match: "^mv .*ceph.conf"})
		require.ErrorContains(t, attempt(tgt, cephInit(), labWhole), "remove the lost mon.pve1")
		require.Equal(t, []string{
			"create a monitor on pve1, to replace the lost daemon",
			"create a manager on pve1",
			"activate osd." + id + " from its disk on pve1",
			"create a metadata server on pve1, to replace the lost daemon",
		}, tgt.Converge(cephInit(), labWhole))
		tgt.Eventually("pve2", "ceph health | grep HEALTH_OK")
	})
}
