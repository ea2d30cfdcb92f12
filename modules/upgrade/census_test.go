package upgrade

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestGuestsThatWentDownWithTheirNodeAreStarted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		dormant := onSAN(102)
		dormant.Running, dormant.OnBoot = false, true
		addGuest(t, tgt, "pve3", onSAN(100))
		addGuest(t, tgt, "pve3", onSAN(101))
		addGuest(t, tgt, "pve3", dormant)
		beginCensus(t, tgt, "pve3")
		tgt.Must("pve3", "qm shutdown 101 && sync")
		tgt.Lab.Machine("pve3").PowerOff()
		tgt.Lab.Machine("pve3").PowerOn()
		tgt.Eventually("pve3", "qm status 102 | grep -q running")

		require.Len(t, tgt.Converge(guestsRunning(), ""), 1)
		require.Empty(t, closeRun(t, tgt, false))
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
		beginCensus(t, tgt, "pve3")
		tgt.Fault(lab.Fault{Kind: "guest-poweroff", Target: "pve3", Value: "100"})
		tgt.Eventually("pve3", "! test -e /run/qemu-server/100.pid")
		require.Empty(t, closeRun(t, tgt, false))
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
		tgt.Converge(release(), "")
		require.Empty(t, tgt.Converge(guestsRunning(), ""))
		require.Empty(t, tgt.Lab.Guests().Places())
		tgt.Must("pve2", "qm config 100 | grep 'onboot: 1' && qm config 101 | grep 'onboot: 1'")
	})
}

// beginCensus records the running guests, as the drain of a node without guests would.
func beginCensus(t *testing.T, tgt *labkit.Target, worked ...string) {
	t.Helper()
	tgt.KeepsCensus, tgt.Performs = true, true
	w, err := look(t.Context(), tgt, "", nil)
	require.NoError(t, err)
	editFound(t.Context(), tgt, w.Now, func(r *asfound.Record) {
		w.addRunning(tgt, r)
		for _, node := range worked {
			r.Work(node, w.Now.Unix())
		}
	})
}

// closeRun ends a run as the engine does, and returns the causes of the differences by guest ID.
func closeRun(t *testing.T, tgt *labkit.Target, failed bool) map[int]asfound.Cause {
	t.Helper()
	down, err := CloseGuests(t.Context(), tgt, module.Closing{Final: true, Failed: failed})
	require.NoError(t, err)
	causes := map[int]asfound.Cause{}
	for _, d := range down {
		if d.Difference {
			causes[d.ID] = d.Cause
		}
	}
	return causes
}
