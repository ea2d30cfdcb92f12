package ceph

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labceph "github.com/pxrun/pxrun/lab/ceph"
	"github.com/pxrun/pxrun/modules/cluster"
	"github.com/stretchr/testify/require"
)

// labRunning is three nodes with a daemon of each kind, and a file system.
func labRunning(t *testing.T, pve, version string) *labkit.Target {
	t.Helper()
	tgt := labOf(t, 3, func(s *lab.Spec) {
		for i := range s.Hosts {
			s.Hosts[i].PVE, s.Hosts[i].Subscription = pve, "pve1c-0123456789"
		}
	})
	f := labceph.Formed{
		Conf:     "[global]\n\tfsid = 6c5f1f43-5c3d-4f0e-9a53-0f6f3a1d9b21\n\tmon_host = 10.0.2.1 10.0.2.2 10.0.2.3\n\tpublic_network = 10.0.2.0/24\n",
		Packages: map[string]string{}, ActiveManager: "pve1", Filesystems: []labceph.FormedFilesystem{{Name: "files", Metadata: "meta", Data: "data"}},
	}
	for i, h := range tgt.All {
		f.Conf += fmt.Sprintf("[mon.%s]\n\tpublic_addr = 10.0.2.%d\n", h.Name, i+1)
		f.Packages[h.Name] = version
		f.Mons = append(f.Mons, labceph.FormedDaemon{ID: h.Name, Node: h.Name})
		f.OSDs = append(f.OSDs, labceph.FormedOSD{ID: i, Node: h.Name, Host: h.Name, Class: "ssd", Device: "/dev/disk/by-id/ata-ACME_" + h.Name + "-A", Up: true, In: true})
	}
	f.Mgrs, f.MDS = f.Mons, f.Mons
	for i, name := range []string{".mgr", "meta", "data"} {
		f.Pools = append(f.Pools, labceph.FormedPool{ID: i + 1, Name: name, Size: 3, MinSize: 2, PGs: 1, Rule: "replicated_rule", Applicant: "cephfs", Autoscale: "off"})
	}
	require.NoError(t, tgt.Lab.Ceph().Form(t.Context(), f))
	tgt.Must("pve1", "sleep 15; ceph health | grep HEALTH_OK")
	return tgt
}

func TestOldKeysAreAcceptedAndRotatedOnRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labRunning(t, "9.1.8", "19.2.3-pve2")
		raised := func() []string {
			s, err := status(t.Context(), tgt, "pve2")
			require.NoError(t, err)
			return s.Raised(ceph.LegacyKeyChecks)
		}
		require.NoError(t, tgt.Lab.AddUpdates(nil, "ceph=19.2.6-pve1"))
		for _, h := range tgt.All {
			tgt.Must(h.Name, "apt-get update && apt-get -y dist-upgrade")
		}
		require.Empty(t, raised(), "no monitor was restarted")
		const restart = "systemctl restart ceph.target; sleep 40"
		tgt.Must("pve3", restart)
		require.Empty(t, raised(), "the leader was not restarted")
		tgt.Must("pve1", restart)
		require.Len(t, raised(), 6)

		health := labkit.Only(t, cluster.All(), "health")
		_, err := tgt.Plan(health, `fail_on = "warning"`)
		require.ErrorContains(t, err, "AUTH_INSECURE_SERVICE_TICKETS")
		require.Empty(t, tgt.Converge(health, ""))
		require.Empty(t, tgt.Converge(cephKeys(), ""))

		changes, err := tgt.Plan(cephKeys(), "rotate = true")
		require.NoError(t, err)
		require.NotEmpty(t, changes[0].Final)
		require.ErrorContains(t, tgt.Apply(changes), "mon.pve2 runs 19.2.3")
		tgt.Must("pve2", restart)
		require.Len(t, tgt.Converge(cephKeys(), "rotate = true"), 1)
		require.Len(t, raised(), 4)
	})
}

func TestRotationContinuesAfterAPowerCut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labRunning(t, "9.1.8", "19.2.3-pve2")
		require.NoError(t, tgt.Lab.AddUpdates(nil, "ceph=19.2.6-pve1"))
		for _, h := range tgt.All {
			tgt.Must(h.Name, "apt-get update && apt-get -y dist-upgrade && systemctl restart ceph.target; sleep 40")
		}
		tgt.Fault(lab.Fault{Kind: "power-off", Target: "pve1", Phase: "ceph:keys"})
		require.Error(t, attempt(tgt, cephKeys(), "rotate = true\nwithin = \"5m\""))
		heal(t, tgt)
		tgt.Must("pve2", "sleep 180; ceph health detail | grep OSD_FLAGS")

		require.Len(t, tgt.Converge(cephKeys(), "rotate = true"), 1)
		require.NotContains(t, tgt.Must("pve2", "ceph health detail"), "OSD_FLAGS")
	})
}

func TestKeysWithoutCeph(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		require.Empty(t, labOf(t, 1, nil).Converge(cephKeys(), "rotate = true"))
	})
}
