package upgrade

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestDrainTriesTheMigrationNetwork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve1", "echo 'migration: type=insecure,network=10.0.1.0/24' >/etc/pve/datacenter.cfg")
		tgt.Fault(lab.Fault{Kind: "firewall"})

		_, err := tgt.Plan(drainModule(), "")
		require.ErrorContains(t, err, "port 22: Connection timed out")
		require.ErrorContains(t, err, "[IPSET management]")

		tgt.Accepted = []string{"migration_network:*"}
		changes, err := tgt.Plan(drainModule(), "attempts = 1")
		tgt.Accepted = nil
		require.NoError(t, err)
		require.ErrorContains(t, tgt.Apply(changes), "port 22: Connection timed out", "the cause in the migration's log")

		tgt.Fault(lab.Fault{Kind: "firewall", Value: "10.0.1.0/24"})
		tgt.Converge(drainModule(), "")
		require.NotContains(t, tgt.Lab.Guests().Where(100), "pve2")
	})
}

func TestNoNodeIsDrainedToWhichItsGuestsCannotReturn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const returns = `bring_home = "moved"`
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Must("pve1", "sed s/^pve1/pve2/ /etc/pve/nodes/pve1/ssh_known_hosts >/etc/pve/nodes/pve2/ssh_known_hosts")

		_, err := tgt.Plan(drainModule(), returns)
		var refusals module.Refusals
		require.ErrorAs(t, err, &refusals)
		require.Regexp(t, `^migration_network:pve\d:pve2$`, refusals[0].Problem)

		_, err = tgt.Plan(drainModule(), "")
		require.NoError(t, err, "no guest is to return")

		fix := refusals[0].Fix
		tgt.Must("pve2", fix[strings.LastIndex(fix, ": ")+2:])
		tgt.Converge(drainModule(), returns)
	})
}

func TestAGuestReturnsToTheNodeOfItsBackupJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		addGuest(t, tgt, "pve2", onSAN(101))
		tgt.Must("pve2", "pvesh create /cluster/backup --id own --schedule 21:00 --node pve2 --vmid 100 --storage local")
		tgt.Converge(drainModule(), "")
		tgt.Converge(release(), "")
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100))
		require.NotContains(t, tgt.Lab.Guests().Where(101), "pve2")
	})
}

// Ceph stays healthy behind a new firewall until a daemon starts.
func TestNoNodeLeavesThatCouldNotRejoinCeph(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := cephLab(t)
		tgt.Must("pve1", `printf '[OPTIONS]\nenable: 1\n' >/etc/pve/firewall/cluster.fw; sleep 11`)
		require.ErrorContains(t, blockRefusals(t, tgt, drainArgs{}), "packets from pve1 to TCP port 3300")
		tgt.Must("pve1", `printf '[RULES]\nIN Ceph(ACCEPT)\n' >>/etc/pve/firewall/cluster.fw; sleep 11`)
		require.Empty(t, blockRefusals(t, tgt, drainArgs{}))
	})
}
