package health_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

func statusOf(t *testing.T, target *labkit.Target) string {
	t.Helper()
	s := health.Read(t.Context(), target.In.Nodes, target.Conn)
	return strings.Join(says(health.Judge(s, pve.WantedCluster(target.In, target.Whole)).Folded()), "\n")
}

func TestScenarioWhatBreaksOnANodeIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wwid = "360000000000000000e00000000010001"
		target := labkit.New(t, 3, func(s *lab.Spec) {
			s.Hosts[2].Bonds = []hardware.Bond{{Name: "bond0", Mode: "802.3ad", Members: []string{"eno1", "eno2"}}}
			s.Hosts[2].Disks = []disk.Spec{{LUN: wwid}, {LUN: wwid}}
			s.Hosts[2].Pools = []string{"tank"}
			exports := []storage.Export{{Kind: "nfs", Name: "/export/pve"}}
			s.Hosts = append(s.Hosts, lab.HostSpec{Name: "nas", Address: "192.0.2.9", Exports: exports})
		})
		target.Form()
		target.Must("pve3", "apt-get install -y multipath-tools && multipath -a "+wwid+" && multipathd reconfigure")
		target.Must("pve3", "pvesm add nfs nas --server 192.0.2.9 --export /export/pve --content images")
		target.Must("pve3", "pvesm add zfspool ssd --pool tank --nodes pve3")
		disks := []guest.Disk{{Storage: "nas", SizeGiB: 1}, {Storage: "ssd", SizeGiB: 1}}
		require.NoError(t, target.Lab.AddGuest(t.Context(), "pve3", guest.Spec{ID: 100, Running: true, Disks: disks}))
		for _, c := range []struct{ kind, on, value, want string }{
			{"zfs-pool", "pve3", "tank:degraded", "warning zfs pve3: the pool tank is DEGRADED"},
			{"zfs-pool", "pve3", "tank:attaching", "warning zfs pve3: the pool tank is being resilvered"},
			{"zfs-pool", "pve3", "tank:suspended", "critical storage pve3: storage ssd has failed while in use by vm:100"},
			{"guest-io-error", "pve3", "100", "warning guests pve3: vm 100 is paused because of an error"},
			{"raid-member", "pve3", "", "warning raid pve3: the software RAID md0 is degraded"},
			{"lun-path", "pve3", "", "warning multipath pve3: the multipath device " + wwid + " has 1 of 2 paths"},
			{"bond-member", "pve3", "eno2", "warning bonds pve3: the bond bond0 is degraded: eno2 is down"},
			{"storage-hang", "nas", "", "critical storage pve3: storage nas has failed while in use by vm:100: /mnt/pve/nas does not respond"},
		} {
			require.NoError(t, target.Lab.ClearFault(0))
			require.NoError(t, target.Sleep(t.Context(), time.Minute))
			require.Empty(t, statusOf(t, target))
			target.Fault(lab.Fault{Kind: c.kind, Target: c.on, Value: c.value})
			if c.kind == "guest-io-error" { // pvestatd reports it
				require.NoError(t, target.Sleep(t.Context(), 15*time.Second))
			}
			require.Contains(t, statusOf(t, target), c.want)
		}
		for range 3 {
			require.NoError(t, target.Sleep(t.Context(), 2*time.Minute))
			require.Equal(t, 1, strings.Count(statusOf(t, target), "critical"), "the hanging share silences ssd, which works")
		}
		require.LessOrEqual(t, len(strings.Fields(target.Must("pve3", "pgrep -x stat || :"))), 1)
	})
}

func TestScenarioSSHDIsReportedWhereALiveMigrationFails(t *testing.T) {
	const file, options = " >/etc/ssh/sshd_config.d/a.conf; ", " >/etc/pve/datacenter.cfg"
	for setUp, fails := range map[string]bool{
		"echo AllowTcpForwarding local" + file:                                                  false,
		"echo PermitOpen 127.0.0.1:8006" + file:                                                 true,
		`printf 'Match Address 192.0.2.13\nDisableForwarding yes\n'` + file:                     true,
		`printf 'Match User ann\nDisableForwarding yes\n'` + file:                               false,
		"echo AllowTcpForwarding no" + file + "echo migration: insecure" + options:              false,
		"echo PermitOpen none" + file + "echo migration: secure,network=192.0.2.0/24" + options: true,
		"sed -i '/root@pve3/s/^/restrict /' /etc/pve/priv/authorized_keys":                      true,
	} {
		synctest.Test(t, func(t *testing.T) {
			target := labkit.New(t, 3, nil)
			target.Form()
			require.NoError(t, target.Lab.AddGuest(t.Context(), "pve3", guest.Spec{ID: 100, Running: true}))
			target.Must("pve2", setUp)
			status := statusOf(t, target)
			require.Equal(t, fails, strings.Contains(status, "sshd pve2: live migrations to this node fail"), "%s\n%s", setUp, status)
			log := target.Must("pve3", "qm migrate 100 pve2 --online 2>&1 || :")
			require.Equal(t, !fails, strings.Contains(log, "finished successfully"), log)
		})
	}
}
