package rolling_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// killedWhileDrained has a run that has shut vm 201 down, and was killed before the installation.
func killedWhileDrained(t *testing.T, test func(v service)) {
	inService(t, oneMember(), stoppingHook("rolling_upgrade", "after_drain", "{ touch /root/drained; sleep 600; }"), func(t *testing.T, v service) {
		v.c.start("apply", "rolling_upgrade", "--auto-approve", "--limit", "pve1", "--arg", `guests={"201"="shutdown"}`, "-i", v.path("site.hcl"))
		v.until(v.has("pve1", "/root/drained"))
		v.c = v.c.kill()
		v.pass(settles)
		require.Empty(t, v.lab.Guests().Where(201))
		test(v)
	})
}

func TestScenarioAReleaseFindsTheGuestsOfAnInterruptedRun(t *testing.T) {
	inWorld(t, three(noHA, shortUpdate, with("soak=10m")), func(t *testing.T, w *world) {
		w.watch.addExcuse(100, "it crashes")
		c := w.controller()
		c.during(func() {
			w.untilUpgraded("pve1")
			w.pass(10 * time.Second)
			w.arm(lab.Fault{Kind: "guest-crash", Target: "pve1", Value: "100"})
			w.pass(3 * time.Second)
			c.interrupt()
		})
		require.Empty(t, w.lab.Guests().Where(100))
		c.expect(refused, "resume", "--auto-approve")
		c.expect(done, "release", "--all")
		require.Len(t, w.lab.Guests().Where(100), 1)
	})
}

func TestScenarioAReleaseLeavesAGuestThatIsMeantToBeDown(t *testing.T) {
	for name, deed := range map[string]string{
		"switched off": "qm start 201 && sleep 60 && qm shutdown 201",
		"removed":      "qm destroy 201",
		"replaced":     "qm destroy 201 && qm create 201",
	} {
		t.Run(name, func(t *testing.T) {
			killedWhileDrained(t, func(v service) {
				v.must("pve1", deed)
				v.watch.noteOwner("qm shutdown 201")
				v.succeed("release pve1")
				require.Empty(v.t, v.lab.Guests().Where(201))
				require.Empty(v.t, v.c.pending())
			})
		})
	}
}

func TestScenarioAnAcceptedGuestKeepsNoNodeOutOfService(t *testing.T) {
	for _, command := range []string{"release pve1", "resume"} {
		t.Run(command, func(t *testing.T) {
			killedWhileDrained(t, func(v service) {
				v.must("pve1", "touch /root/fixed")
				v.watch.noteOwner("qm shutdown 201")
				v.inject(lab.Fault{Kind: "fail", Value: "start failed", Phase: "guest:start:vm", Every: true})
				v.succeed(command + " --accept guest_down:vm201")
				require.False(v.t, v.has("pve1", drainRecord)())
			})
		})
	}
}

func TestScenarioAContainerThatTheUpdateKeepsEndingRunsWithoutIt(t *testing.T) {
	for name, policy := range map[string]string{"on another node": "restart_container", "after the rollback": "shutdown"} {
		t.Run(name, func(t *testing.T) {
			s := three(noHA, shortUpdate, with("soak=5m", "containers="+policy))
			inWorld(t, s, func(t *testing.T, w *world) {
				w.watch.addExcuse(102, "its init dies")
				w.arm(lab.Fault{Kind: dyingInit.kind, Phase: dyingInit.phase, Package: "pve-manager=9.1.9", Every: true, After: 30 * time.Second})
				c := w.controller()
				code, out := c.upgrade()
				require.Equal(t, partly, code, out)
				w.pass(2 * time.Minute)
				require.Equal(t, policy != "shutdown", len(w.lab.Guests().Where(102)) == 1, out)
				c.requireFinished(c.expect(done, "apply", "rollback", "--auto-approve", "--arg", "containers="+policy, "-i", w.path("site.hcl")))
			})
		})
	}
}

func TestScenarioARollbackStartsOnlyWhatWentDownSinceTheUpdate(t *testing.T) {
	inWorld(t, three(noHA, shortUpdate), func(t *testing.T, w *world) {
		crash := func(node string, id int) {
			w.watch.addExcuse(id, "it crashes")
			w.arm(lab.Fault{Kind: "guest-crash", Target: node, Value: strconv.Itoa(id)})
			w.pass(time.Minute)
		}
		crash("pve1", 100)
		c := w.controller()
		c.expect(done, append(upgradeWords(w), "--auto-approve", "-i", w.path("site.hcl"))...)
		crash(w.lab.Guests().Where(101)[0], 101)
		out := c.expect(done, "apply", "rollback", "--auto-approve", "--arg", "containers=restart_container", "-i", w.path("site.hcl"))
		require.Empty(t, w.lab.Guests().Where(100), out)
		require.Len(t, w.lab.Guests().Where(101), 1, out)
	})
}
