package rolling_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// withStoppedGuest has the drain shut down vm 100.
func withStoppedGuest(s *shape) {
	s.current = 0 // no guest can return from a newer node to one that is rolled back
	s.guests[0].mayStop = true
	s.args = append(s.args, `guests={"100"="shutdown"}`)
}

func failingAfterReboot(s *shape) {
	s.more = stoppingHook("rolling_upgrade", "before_release", slowFailure) + stoppingHook("rollback", "after_reboot", slowFailure)
}

const slowFailure = "{ touch /root/failing; sleep 5; rm /root/failing; false; }"

// failInterrupted is fail for a run that is interrupted during its slowFailure on pve1, and so starts no guest.
func (c *controller) failInterrupted(args ...string) (run, out string) {
	c.w.t.Helper()
	ended := c.start(append(args, "--auto-approve", "-i", c.w.path("site.hcl"))...)
	c.w.until(c.w.has("pve1", "/root/failing"))
	c.interrupt()
	_, out = ended()
	run, err := (&journal.Store{Dir: c.state}).Find("last")
	require.NoError(c.w.t, err)
	return run, out
}

// fail runs a command that must fail. It returns the run whose release is advised, and the output.
func (c *controller) fail(args ...string) (run, out string) {
	code, out := c.start(args...)()
	require.Contains(c.w.t, []int{nothingDone, partly}, code)
	if advice := regexp.MustCompile(`pxrun release (\w{26})`).FindStringSubmatch(out); advice != nil {
		run = advice[1]
	}
	return run, out
}

func (w *world) requireInService() {
	w.t.Helper()
	for _, id := range []int{100, 101, 102} {
		require.Equal(w.t, []string{"pve1"}, w.lab.Guests().Where(id), id)
	}
	require.NotContains(w.t, w.must("pve2", "ha-manager status"), "maintenance")
	w.must("pve1", "[ ! -e /var/lib/pxrun/rolling.json ]")
}

func (w *world) loseRunRecords() {
	for _, node := range w.shape.names() {
		w.must(node, "rm -rf /var/lib/pxrun/runs")
	}
}

func TestScenarioReleaseCoversAllRunsOfANode(t *testing.T) {
	for name, story := range map[string]func(w *world, c *controller, first string){
		"the second run": func(w *world, c *controller, _ string) {
			second, out := c.failInterrupted(upgradeWords(w)...)
			require.Regexp(w.t, `(?s)Left in place:.*guest100`, out)
			c.expect(done, "release", second)
			require.Empty(w.t, c.pending())
		},
		"a failed rollback": func(w *world, c *controller, _ string) {
			second, out := c.failInterrupted("apply", "rollback")
			require.Regexp(w.t, `(?s)Left in place:.*guest100`, out)
			c.expect(done, "release", second)
		},
		"the first run, after a colleague's rollback": func(w *world, c *controller, first string) {
			w.controller().failInterrupted("apply", "rollback")
			w.pass(2 * time.Minute) // the rebooted node has yet to rejoin, and still shows the lease
			c.expect(done, "release", first)
		},
		"one journal is lost": func(w *world, _ *controller, _ string) {
			w.loseRunRecords()
			c := w.controller()
			second, _ := c.failInterrupted("apply", "rollback", "--arg", "bring_home=moved")
			c.expect(done, "release", second)
		},
		"all journals are lost": func(w *world, _ *controller, _ string) {
			w.loseRunRecords()
			w.controller().expect(done, "release", "pve1", "-i", w.elsewhere())
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(withStoppedGuest, failingAfterReboot), func(t *testing.T, w *world) {
				c := w.controller()
				first, _ := c.failInterrupted(upgradeWords(w)...)
				require.Empty(t, w.lab.Guests().Where(100))
				story(w, c, first)
				w.requireInService()
			})
		})
	}
}

func TestScenarioReleaseStartsAGuestThatWentDownInAnEarlierRun(t *testing.T) {
	left := func(s *shape) {
		s.current = 0
		s.guests[0].mayStop, s.guests[0].left = true, true
		s.args = append(s.args, `guests={"100"="leave"}`)
	}
	inWorld(t, three(left, failingAfterReboot), func(t *testing.T, w *world) {
		c := w.controller()
		c.failInterrupted(upgradeWords(w)...)
		_, out := c.failInterrupted("apply", "rollback")
		require.Regexp(t, `(?s)Left in place:.*guest100`, out)
		require.Empty(t, w.lab.Guests().Where(100))
		c.expect(done, "release", "pve1")
		w.requireInService()
	})
}

func TestScenarioReleaseFailsIfAnUndoHadNoEffect(t *testing.T) {
	inWorld(t, three(withCeph, failingAfterReboot), func(t *testing.T, w *world) {
		c := w.controller()
		c.fail(upgradeWords(w)...)
		for _, node := range w.shape.names() {
			w.must(node, "rm -f /var/lib/pxrun/noout-*")
		}
		require.Contains(t, c.expect(partly, "release", "pve1"), "ceph osd unset-group noout pve1")
	})
}

var brokenPct = lab.Fault{Kind: "fail", Package: "pve-manager", Match: "^(/usr/sbin/)?pct list", Every: true, Value: "Compilation failed"}

func TestScenarioReleaseAcceptsABrokenFunctionByName(t *testing.T) {
	inWorld(t, three(failingAfterReboot), func(t *testing.T, w *world) {
		brokenQm := brokenPct
		brokenQm.Match = "^(/usr/sbin/)?qm list"
		_, err := w.lab.AddFault(brokenQm)
		require.NoError(t, err)
		c := w.controller()
		c.fail(upgradeWords(w)...)
		c.expect(refused, "release", "pve1", "--accept", "function:pve1:pct")
		c.expect(done, "release", "pve1", "--accept", "function:pve1:qm")
		w.requireInService()
	})
}

func TestScenarioReleaseReturnsNoGuestToAnUnfitNode(t *testing.T) {
	for name, fault := range map[string]lab.Fault{
		"half installed": {Kind: "fail", Target: "pve1", Phase: "apt:setup:pve-manager"},
		"broken tool":    brokenPct,
		"not responding": {Kind: "sshd-refuse", Target: "pve1", Phase: "boot:done"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(withStoppedGuest, failingAfterReboot), func(t *testing.T, w *world) {
				_, err := w.lab.AddFault(fault)
				require.NoError(t, err)
				c := w.controller()
				c.fail(upgradeWords(w)...)
				if fault.Kind == "sshd-refuse" {
					c.expect(refused, "release", "pve1")
					require.NoError(t, w.lab.ClearFault(0))
				} else {
					require.Contains(t, c.expect(refused, "release", "pve1"), "pxrun apply rollback")
					require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(100))
				}
				w.must("pve2", "ha-manager status | grep 'pve1.*maintenance'")
				require.NotContains(t, w.lab.Guests().Where(102), "pve1")

				w.must("pve1", "touch /root/fixed")
				c.expect(done, "apply", "rollback", "--arg", "bring_home=moved", "--auto-approve", "-i", w.path("site.hcl"))
				w.requireInService()
			})
		})
	}
}

func TestScenarioGuestsStayAwayAfterAKernelFault(t *testing.T) {
	for name, next := range map[string][]string{
		"release":  {"release", "pve1", "--accept", "kernel:pve1"},
		"rollback": {"apply", "rollback", "--arg", "bring_home=moved", "--auto-approve"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(withStoppedGuest), func(t *testing.T, w *world) {
				_, err := w.lab.AddFault(lab.Fault{Kind: "kernel-oops", Target: "pve1", Phase: "boot:done"})
				require.NoError(t, err)
				c := w.controller()
				c.fail(upgradeWords(w)...)
				require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(100))
				require.Contains(t, c.expect(refused, "release", "pve1"), "--accept kernel:pve1")
				for _, id := range []int{101, 102} {
					require.Len(t, w.lab.Guests().Where(id), 1)
					require.NotContains(t, w.lab.Guests().Where(id), "pve1")
				}
				c.expect(done, append(next, "-i", w.path("site.hcl"))...)
				w.requireInService()
			})
		})
	}
}

func TestScenarioARefusedReleaseStartsServersFirst(t *testing.T) {
	onSmallSite(t, nasSite(3), func(w *world, c *controller) {
		_, err := w.lab.AddFault(lab.Fault{Kind: "fail", Target: "pve1", Phase: "apt:setup:pve-manager"})
		require.NoError(w.t, err)
		c.during(func() {
			w.until(w.has("pve1", "/var/log/dpkg.log"))
			c.interrupt() // so that the run starts no guest
		})
		require.Empty(w.t, w.lab.Guests().Where(200))
		w.loseRunRecords()
		out := w.controller().expect(partly, "release", "pve1", "-i", w.elsewhere())
		require.Equal(w.t, clientsFirst, w.powerTasks(), out)
		require.Equal(w.t, []string{"pve1"}, w.lab.Guests().Where(100), out)
	})
}

func TestScenarioAReturnWaitsForAShortBackup(t *testing.T) {
	for name, c := range map[string]struct {
		guest   int
		takes   string
		returns bool
	}{"short": {102, "5m", true}, "long": {102, "30m", false}, "short under HA": {101, "5m", true}, "long under HA": {101, "30m", false}} {
		t.Run(name, func(t *testing.T) {
			upgradeWithBackup(t, three(), c.guest, c.takes, func(w *world) {
				require.Len(t, w.lab.Guests().Where(c.guest), 1)
				require.Equal(t, c.returns, slices.Contains(w.lab.Guests().Where(c.guest), "pve1"))
			})
		})
	}
}

func TestScenarioGuestsRunWhileARebootWaitsForABackup(t *testing.T) {
	for name, id := range map[string]int{"of a guest that is shut down": 100, "of a guest that was never running": 104} {
		for _, underHA := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, HA %t", name, underHA), func(t *testing.T) {
				s := three(withStoppedGuest)
				s.current, s.guests[0].ha = 2, underHA
				s.guests = append(s.guests, placed{node: "pve1", Spec: guest.Spec{ID: 104, Disks: s.guests[0].Disks}})
				upgradeWithBackup(t, s, id, "25m", func(w *world) {
					w.requireInService()
					require.Less(t, admin.Downtimes(w.lab.Guests().Outages())[100], 12*time.Minute)
					require.Empty(t, w.lab.Guests().Where(104))
				})
			})
		}
	}
}

func TestScenarioAFailedReadKeepsNoGuestDownDuringABackup(t *testing.T) {
	s := three(withStoppedGuest)
	s.current = 2
	s.guests = append(s.guests, placed{node: "pve1", Spec: guest.Spec{ID: 104, Disks: s.guests[0].Disks}})
	for name, failing := range map[string]int32{"the drain record": 1, "the node's guests": 2} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, s, func(t *testing.T, w *world) {
				wait := w.controller().start(upgradeWords(w)...)
				w.until(w.has("pve1", "/var/log/dpkg.log"))
				w.beginBackup(s, 104, "25m")
				w.pass(4 * time.Minute) // The reboot is waiting for its safety checks.
				var reads atomic.Int32
				w.lab.Machine("pve1").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
					return 1, p.Name() == "cat" && slices.Contains(p.Args(), drainrecord.File) && reads.Add(1) == failing
				})
				code, out := wait()
				require.Equal(t, done, code, out)
				require.Less(t, admin.Downtimes(w.lab.Guests().Outages())[100], 12*time.Minute)
			})
		})
	}
}

func TestScenarioARebootWaitsForABackupOnAnEmptyNode(t *testing.T) {
	s := three()
	s.guests = append(s.guests, placed{node: "pve1", Spec: guest.Spec{ID: 104, Disks: s.guests[0].Disks}})
	upgradeWithBackup(t, s, 104, "25m", (*world).requireInService)
}

// upgradeWithBackup begins the backup of a guest while pve1 installs, and wants the upgrade to succeed.
func upgradeWithBackup(t *testing.T, s shape, id int, takes string, check func(*world)) {
	t.Helper()
	inWorld(t, s, func(t *testing.T, w *world) {
		wait := w.controller().start(upgradeWords(w)...)
		w.until(w.has("pve1", "/var/log/dpkg.log"))
		w.beginBackup(s, id, takes)
		code, out := wait()
		require.Equal(t, done, code, out)
		check(w)
	})
}

func (w *world) beginBackup(s shape, id int, takes string) {
	node := lists.First(w.lab.Guests().List(), func(g guest.State) bool { return g.ID == id }).Node
	(&mix{t: w.t, w: w, shape: s}).fault(lab.Fault{Kind: "slow", Target: node, Phase: "backup:run", Value: takes})
	admin.Excuse(w.lab)
	w.must(node, fmt.Sprintf("systemd-run vzdump %d --storage local", id))
}

func TestScenarioAnHAContainerStartsAtHomeAfterAFailedReturn(t *testing.T) {
	s := three(func(s *shape) { s.guests[2].ha = true })
	inWorld(t, s, func(t *testing.T, w *world) {
		w.must("pve1", "ha-manager set ct:102 --max_relocate 0")
		wait := w.controller().start(upgradeWords(w)...)
		w.until(w.has("pve1", "/var/log/dpkg.log"))
		away := w.lab.Guests().Where(102)[0]
		m := &mix{t: t, w: w, shape: s}
		m.fault(lab.Fault{Kind: "fail", Target: away, Phase: "migrate:locked:102"})
		m.fault(lab.Fault{Kind: "fail", Target: away, Phase: "guest:start:ct", Every: true})
		code, out := wait()
		require.Equal(t, partly, code, "the failed start is an incident: %s", out)
		w.requireInService()
	})
}
