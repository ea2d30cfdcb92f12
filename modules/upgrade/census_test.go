package upgrade

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestFollowGuests(t *testing.T) {
	all := buildGuestHistories([]module.Census{
		{Node: "pve1", BootID: "a", At: 10, Running: []int{100, 101, 102, 103}},
		{Node: "pve2", BootID: "x", At: 10},
		{Node: "pve1", BootID: "a", At: 20, Running: []int{100, 102, 103}},
		{Node: "pve2", BootID: "x", At: 30, Running: []int{103}},
		{Node: "pve1", BootID: "b", At: 80, Running: []int{102, 104}},
	})
	require.Equal(t, map[int]*guestHistory{
		100: {initial: true, node: "pve1", since: 10, until: 20, lostWithNode: true},
		101: {initial: true, node: "pve1", since: 10, until: 10},
		102: {initial: true, node: "pve1", since: 80, until: 80, running: true, outages: []outage{{"pve1", time.Minute}}},
		103: {initial: true, node: "pve2", since: 30, until: 30, running: true},
		104: {afterBoot: true, node: "pve1", since: 80, until: 80, running: true},
	}, all)
}

func beginCensus(t *testing.T, tgt *labkit.Target) {
	t.Helper()
	tgt.KeepsCensus, tgt.Performs = true, true
	_, err := look(t.Context(), tgt, "", nil)
	require.NoError(t, err)
}

func TestGuestsThatWentDownWithTheirNodeAreStarted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		dormant := onSAN(102)
		dormant.Running, dormant.OnBoot = false, true
		addGuest(t, tgt, "pve3", onSAN(100))
		addGuest(t, tgt, "pve3", onSAN(101))
		addGuest(t, tgt, "pve3", dormant)
		beginCensus(t, tgt)
		tgt.Must("pve3", "qm shutdown 101 && sync")
		tgt.Lab.Machine("pve3").PowerOff()
		tgt.Lab.Machine("pve3").PowerOn()
		tgt.Eventually("pve3", "qm status 102 | grep -q running")

		require.Equal(t, []string{"start vm 100 (guest100) on pve3 again: it ran before, and went down with its node"}, tgt.Converge(guestsRunning(), ""))
		require.Equal(t, map[int][]string{100: {"pve3"}, 102: {"pve3"}}, tgt.Lab.Guests().Places())
		require.Contains(t, strings.Join(tgt.Warnings(), "\n"), "vm 102 (guest102) was stopped when the run started, but is running now. The guest has onboot enabled, so it started when")
		down := records[module.Downtime](tgt)
		require.Len(t, down, 1)
		require.Positive(t, down[0].Took)
	})
}

func TestAGuestThatHAIsAboutToStartIsWaitedFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve3", onSAN(100))
		tgt.Must("pve1", "ha-manager add vm:100 --state started")
		tgt.Eventually("pve1", "ha-manager status | grep -q 'vm:100 (pve3, started)'")
		beginCensus(t, tgt)
		tgt.Fault(lab.Fault{Kind: "guest-poweroff", Target: "pve3", Value: "100"})
		tgt.Eventually("pve3", "! test -e /run/qemu-server/100.pid")
		c, err := guestsRunningArgs{Start: time.Minute}.compareAfterHA(t.Context(), tgt)
		require.NoError(t, err)
		require.Empty(t, c.lost)
		require.Equal(t, []string{"pve3"}, tgt.Lab.Guests().Where(100))
	})
}

func TestAGuestStoppedDuringTheRunStaysStoppedOverTheRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		for id, running := range map[int]bool{100: true, 101: false} {
			vm := onSAN(id)
			vm.Running, vm.OnBoot = running, true
			addGuest(t, tgt, "pve2", vm)
		}
		beginCensus(t, tgt)
		tgt.Must("pve2", "qm shutdown 100")

		tgt.Converge(drainModule(), "")
		tgt.Converge(reboot(nobody), `mode = "always"`)
		tgt.Eventually("pve2", "qm status 101 | grep -q running")
		tgt.Converge(release(), "")
		require.Empty(t, tgt.Converge(guestsRunning(), ""))
		require.Empty(t, tgt.Lab.Guests().Where(100))
		require.Contains(t, tgt.Must("pve2", "qm config 100"), "onboot: 1")
	})
}
