package upgrade

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestShutdownJobOfAnOlderVersionIsFollowed(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		changes := planDrain(t, tgt, `guests = { 100 = "shutdown" }`)
		tgt.OnDetach = func(host string, j module.Job) (transport.Result, error) {
			return new(detach.Runner).Run(t.Context(), tgt.Conns[host], host, "run", j)
		}
		old := module.Job{Name: "shutdown-100", Timeout: time.Millisecond, Command: transport.Command{
			Script: `mkdir -p /var/lib/pxrun && date +%s >"/var/lib/pxrun/stopped-$3" || exit 1
sleep 100; "$1" shutdown "$2" --timeout "$4"`, Argv: []string{"qm", "100", "vm:100", "180"}, Mutates: true,
		}}
		_, err := tgt.Detach(t.Context(), "pve2", old)
		require.ErrorContains(t, err, "the job was left running")
		require.NoError(t, tgt.Apply(changes))
		require.Empty(t, tgt.Lab.Guests().Where(100))
	})
}

func TestHAGuestThatAnOlderVersionIsStoppingIsStartedAgain(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addHAGuest(t, tgt, "vm", 100)
		tgt.Fault(lab.Fault{Kind: "guest-deaf", Value: "100"})
		tgt.Must("pve2", `mkdir -p /var/lib/pxrun && cd /var/lib/pxrun && date +%s >stopped-vm:100 && ha-manager set vm:100 --state stopped
echo '{"run":"old","node":"pve2","since":1,"home":"never","guests":[{"sid":"vm:100","guest":"vm 100","fate":"stopped","state":"started"}]}' >rolling.json`)
		tgt.Accepted = []string{"ha:vm100", "busy:pve2:qmshutdown"}
		tgt.Converge(drainModule(), "guests = { 100 = \"shutdown\" }")
		tgt.Converge(release(), "")
		require.Len(t, tgt.Lab.Guests().Where(100), 1)
	})
}

func TestRevertedDrainMovesNoVMToAnOlderNode(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		tgt.Rolls = &module.Block{Name: "nodes"}
		changes := applyDrain(t, tgt, `bring_home = "moved"`)
		away := tgt.Lab.Guests().Where(100)
		tgt.Fault(lab.Fault{Kind: "version", Target: away[0], Value: "9.1.9"})
		revertAll(t, tgt, changes)
		require.Equal(t, away, tgt.Lab.Guests().Where(100))

		applyDrain(t, tgt, `bring_home = "moved"`)
		tgt.Fault(lab.Fault{Kind: "version", Target: "pve2", Value: "9.1.9"})
		course, err := drainer{nobody, nobody}.roll(t.Context(), tgt, module.Roll{Planning: true, Hosts: []module.RollHost{{Name: "pve2", Idle: "up to date", CleanUp: true}}})
		require.NoError(t, err)
		require.Equal(t, []string{"pve2", "return to service"}, course.Showing.Tables[0].Rows[0][1:3])
		tgt.Converge(release(), "")
		require.Equal(t, []string{"pve2"}, tgt.Lab.Guests().Where(100), "the resumed run brings it home")
	})
}

func TestLateGuestsNeedApprovalOnlyForDowntime(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve2", onSAN(100))
		addGuest(t, tgt, "pve2", onSAN(101))
		addGuest(t, tgt, "pve2", labguest.Spec{ID: 200, Type: "lxc", Running: true})
		implied := map[string]bool{}
		for _, c := range planDrain(t, tgt, `guests = { 101 = "shutdown", 200 = "restart_container" }`)[1:] {
			implied[c.ID] = c.Implied
		}
		require.Equal(t, map[string]bool{"pve2/drain/vm:100": true, "pve2/drain/vm:101": false, "pve2/drain/ct:200": false}, implied)
	})
}

func TestLockedHAConfigurationIsWaitedFor(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		const lock = "mkdir /etc/pve/priv/lock/domain-ha && systemd-run --quiet /bin/sh -c 'sleep 35; rmdir /etc/pve/priv/lock/domain-ha'"
		addHAGuest(t, tgt, "vm", 100)
		suspend := planDrain(t, tgt, `guests = { 100 = "shutdown" }`)[1:2]
		tgt.Eventually("pve1", lock)
		require.NoError(t, tgt.Apply(suspend))
		require.Contains(t, haResources(tgt), "state ignored")
		tgt.Eventually("pve1", lock)
		revertAll(t, tgt, suspend)
		require.Contains(t, haResources(tgt), "state started")
	})
}

func TestFreezeOfHAVMsIsRecordedBothWays(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addHAGuest(t, tgt, "vm", 100)
		addHAGuest(t, tgt, "vm", 101)
		applyDrain(t, tgt, "")
		require.Len(t, records[module.Downtime](tgt), 2)
		tgt.Converge(release(), "")
		require.Len(t, records[module.Downtime](tgt), 4)
	})
}

func TestRunThatEndsEarlyNamesLostGuests(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		addGuest(t, tgt, "pve3", onSAN(100))
		addGuest(t, tgt, "pve1", onSAN(101))
		beginCensus(t, tgt)
		tgt.Lab.Machine("pve3").PowerOff()
		tgt.Eventually("pve1", `grep -q '"online": 0' /etc/pve/.members`)
		require.Equal(t, map[int]asfound.Cause{100: asfound.Offline}, closeRun(t, tgt, true))
		tgt.Lab.Machine("pve3").PowerOn()
		tgt.Eventually("pve3", "test $(stat -c %a /etc/pve/local) = 755")
		require.Empty(t, closeRun(t, tgt, true))
		require.Equal(t, []string{"pve3"}, tgt.Lab.Guests().Where(100))
	})
}
