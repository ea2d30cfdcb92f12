package rolling_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

// These nights must end with every node in service, and without a second advice.

const drainRecord = "/var/lib/pxrun/rolling.json"

// shortUpdate needs no reboot, and is due on all nodes.
func shortUpdate(s *shape) { s.current, s.updates = 0, []string{"pve-manager=9.1.9"} }

func (w *world) arm(f lab.Fault) { (&mix{t: w.t, w: w}).fault(f) }

func (w *world) excuseGuests() {
	for _, g := range w.shape.guests {
		w.watch.addExcuse(g.ID, "it goes down with its node")
	}
}

func (w *world) hasUpdate(node string) bool {
	manager, _ := w.lab.Machine(node).Installed("pve-manager")
	return manager.Version != w.shape.pve
}

func (w *world) untilUpgraded(node string) {
	w.until(w.has(node, "/var/log/dpkg.log"))
	w.until(func() bool { return !w.has(node, drainRecord)() })
}

// during upgrades the cluster while something happens.
func (c *controller) during(happen func()) (code int, out string) {
	var running conc.WaitGroup
	defer running.Wait()
	running.Go(func() { code, out = c.upgrade() })
	happen()
	running.Wait()
	return code, out
}

func (c *controller) requireFinished(out string) {
	w := c.w
	w.pass(takesBack)
	require.Empty(w.t, (&mix{t: w.t, w: w, shape: w.shape}).state(), out)
	require.Empty(w.t, c.pending(), out)
	for _, g := range w.shape.guests {
		require.Len(w.t, w.lab.Guests().Where(g.ID), 1, "guest %d\n%s", g.ID, out)
	}
}

func replicatedGuest(node string, id int, kind string, running bool) func(*shape) {
	return func(s *shape) {
		spec := guest.Spec{ID: id, Type: kind, Running: running, Disks: []guest.Disk{{Storage: "tank", SizeGiB: 1}}}
		s.zfs, s.guests = true, append(s.guests, placed{node: node, Spec: spec, mayStop: kind == "lxc"})
	}
}

func TestScenarioOnlyAfterReleaseRunsAfterARevert(t *testing.T) {
	hooks := func(failing, matching string) func(*shape) {
		return func(s *shape) {
			s.more = stoppingHook("rolling_upgrade", failing, "false") + `hook "rolling_upgrade" "before_drain" {
  task "command" "mute" { run = "touch /root/muted" }
}
hook "rolling_upgrade" "` + matching + `" {
  task "command" "unmute" { run = "test ! -e ` + drainRecord + ` && rm /root/muted" }
}`
		}
	}
	for name, c := range map[string]struct {
		failing, matching string
		runs              bool
	}{
		"reverted":           {"after_drain", "after_release", true},
		"another hook":       {"after_drain", "before_release", false},
		"after installation": {"after_reboot", "after_release", false},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(noHA, shortUpdate, hooks(c.failing, c.matching)), func(t *testing.T, w *world) {
				admin := w.controller()
				code, out := admin.upgrade()
				require.Equal(t, partly, code, out)
				require.Equal(t, c.runs, !w.has("pve1", "/root/muted")(), out)
				require.NotContains(t, out, "an undo has failed")
				if c.runs {
					admin.requireFinished(out)
				}
			})
		})
	}
}

func TestScenarioAPlanForeseesThatADisabledJobAges(t *testing.T) {
	inWorld(t, three(noHA, shortUpdate, with("soak=20m"), replicatedGuest("pve3", 140, "lxc", true)), func(t *testing.T, w *world) {
		w.must("pve3", "pvesr create-local-job 140-0 pve1 && sleep 120 && pvesr disable 140-0")
		c := w.controller()
		code, out := c.runbook("plan")
		require.Equal(t, refused, code, out)
		require.Contains(t, out, "problem: replication:140-0")
		w.must("pve3", enablesJobFix(t, out))
		code, out = c.runbook("plan")
		require.NotEqual(t, refused, code, out)
	})
}

func enablesJobFix(t *testing.T, out string) string {
	t.Helper()
	_, rest, found := strings.Cut(out, "fix: enable the job: ")
	require.True(t, found, out)
	command, _, _ := strings.Cut(rest, "\n")
	return command
}

func TestScenarioAResumeWaitsForALateNodeToRejoin(t *testing.T) {
	inWorld(t, three(noHA), func(t *testing.T, w *world) {
		id, err := w.lab.AddFault(lab.Fault{Kind: "slow", Value: "12m", Target: "pve1", Phase: "boot:start"})
		require.NoError(t, err)
		w.watch.ignoreFault(id)
		c := w.controller()
		code, out := c.upgrade()
		require.Equal(t, partly, code, out)
		w.until(w.lab.Machine("pve1").Accepting)
		view, _ := w.lab.Node("pve1")
		require.False(t, view.Quorate)
		code, out = c.resume()
		require.Equal(t, done, code, out)
		c.requireFinished(out)
	})
}

func TestScenarioARollbackGetsItsNodeBackIntoTheCluster(t *testing.T) {
	crash := func(unit string) lab.Fault { return lab.Fault{Kind: "daemon-crash", Value: unit, Target: "pve1"} }
	reset := lab.Fault{Kind: "reset", Target: "pve1"}
	for name, c := range map[string]struct {
		fault         lab.Fault
		ha, automatic bool
	}{
		"corosync":         {crash("corosync"), false, true},
		"corosync advised": {crash("corosync"), false, false},
		"corosync with HA": {crash("corosync"), true, true},
		"pve-cluster":      {crash("pve-cluster"), false, true},
		"reset advised":    {reset, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := three(shortUpdate, with("soak=5m"))
			if !c.ha {
				noHA(&s)
			}
			if c.automatic {
				s.args = append(s.args, "on_node_failure=rollback")
			}
			inWorld(t, s, func(t *testing.T, w *world) {
				w.excuseGuests()
				admin := w.controller()
				code, out := admin.during(func() {
					w.untilUpgraded("pve1")
					w.pass(time.Minute)
					if c.fault.Kind == reset.Kind {
						w.arm(lab.Fault{Kind: "kernel-oops", Target: "pve1"})
					} else {
						w.arm(c.fault)
					}
				})
				require.Equal(t, partly, code, out)
				if !c.automatic {
					if c.fault.Kind == reset.Kind {
						w.arm(c.fault)
						w.pass(5 * time.Second)
					}
					code, out = admin.run("apply", "rollback", "--auto-approve", "--arg", "containers=restart_container", "-i", w.path("site.hcl"))
					require.Equal(t, done, code, out)
				}
				require.False(t, w.hasUpdate("pve1"), out)
				admin.requireFinished(out)
			})
		})
	}
}

func TestScenarioAnAutomaticRollbackWaitsForANodeThatBoots(t *testing.T) {
	s := three(noHA, shortUpdate, with("on_node_failure=rollback"))
	s.more = stoppingHook("rolling_upgrade", "after_reboot", "{ touch /root/testing; sleep 10; false; }")
	inWorld(t, s, func(t *testing.T, w *world) {
		w.excuseGuests()
		c := w.controller()
		code, out := c.during(func() {
			w.until(w.has("pve1", "/root/testing"))
			w.arm(lab.Fault{Kind: "reset", Target: "pve1"})
		})
		require.Equal(t, partly, code, out)
		require.False(t, w.hasUpdate("pve1"), out)
		c.requireFinished(out)
	})
}

func TestScenarioARollbackIncludesANodeThatFailsMeanwhile(t *testing.T) {
	s := three(noHA, shortUpdate, with("soak=2m", "on_node_failure=rollback", `canary_nodes=["pve1","pve2"]`))
	inWorld(t, s, func(t *testing.T, w *world) {
		c := w.controller()
		code, out := c.during(func() {
			w.until(w.has("pve1", "/var/log/dpkg.log"))
			w.untilUpgraded("pve2")
			w.arm(lab.Fault{Kind: "daemon-crash", Value: "pvedaemon", Target: "pve2"})
			w.until(w.has("pve2", drainRecord))
			w.arm(lab.Fault{Kind: "daemon-crash", Value: "pvedaemon", Target: "pve1"})
		})
		require.Equal(t, partly, code, out)
		require.False(t, slices.ContainsFunc(s.names(), w.hasUpdate), out)
		require.Contains(t, out, "the cluster is healthy")
		c.requireFinished(out)
	})
}

func TestScenarioTheFailedDrainOfAResumedRollbackIsReverted(t *testing.T) {
	s := three(shortUpdate, with("soak=5m", "on_node_failure=rollback"))
	inWorld(t, s, func(t *testing.T, w *world) {
		first := w.controller()
		var next *controller
		first.during(func() {
			w.untilUpgraded("pve1")
			w.arm(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:100", Every: true})
			w.arm(lab.Fault{Kind: "daemon-crash", Value: "pvedaemon", Target: "pve1"})
			w.until(func() bool { return (&mix{t: t, w: w, shape: s}).requested("pve1") })
			next = first.kill()
		})
		w.pass(settles)
		code, out := next.resume()
		require.Equal(t, partly, code, out)
		require.Contains(t, out, "rollback/evacuate")
		next.requireFinished(out)
	})
}

// parallelNodes works on pve1 alone, and then on two nodes at once.
func parallelNodes(s *shape) {
	shortUpdate(s)
	s.nodes, s.out, s.guests = 5, 2, nil
	s.args = []string{"soak=10s", "max_unavailable=2", `canary_nodes=["pve1"]`}
}

// delayedExcept holds the nodes without the file /root/fast before their installation, until the file /root/go exists.
const delayedExcept = `hook "rolling_upgrade" "before_upgrade" {
  task "command" "hold" { run = "touch /root/held; for i in $(seq 300); do test -e /root/fast || test -e /root/go || sleep 1; done" }
}
`

func TestScenarioNoParallelNodeInstallsAfterAFailure(t *testing.T) {
	s := three(parallelNodes)
	s.more = delayedExcept + stoppingHook("rolling_upgrade", "after_reboot", "false")
	inWorld(t, s, func(t *testing.T, w *world) {
		w.must("pve1", "touch /root/fast /root/fixed")
		c := w.controller()
		var held []string
		code, out := c.during(func() {
			held = w.untilTwoAreHeld()
			w.must(held[0], "touch /root/go")
		})
		require.Equal(t, partly, code, out)
		require.True(t, w.hasUpdate(held[0]), out)
		require.False(t, w.hasUpdate(held[1]), out)
		require.False(t, w.has(held[1], drainRecord)(), out)
	})
}

func (w *world) untilTwoAreHeld() (held []string) {
	w.until(func() bool {
		held = slices.DeleteFunc(w.shape.names()[1:], func(node string) bool { return !w.has(node, "/root/held")() })
		return len(held) == 2
	})
	return held
}

func TestScenarioADrainWaitsForTheOnlyTargetOfAGuest(t *testing.T) {
	s := three(parallelNodes, replicatedGuest("pve2", 152, "qemu", false), with(`canary_nodes=["pve1","pve2","pve3"]`, "policy=migrate_with_disks"))
	s.current, s.more = 2, delayedExcept
	inWorld(t, s, func(t *testing.T, w *world) {
		w.must("pve1", "touch /root/fast")
		w.must("pve2", "pvesr create-local-job 152-0 pve3 && sleep 120")
		c := w.controller()
		code, out := c.during(func() {
			w.untilTwoAreHeld()
			w.must("pve2", "qm start 152 && touch /root/go")
		})
		require.Equal(t, done, code, out)
		c.requireFinished(out)
	})
}

// A VM cannot migrate without its job, and no policy lets it stop. The node keeps the update, and the run says so.
func TestScenarioARollbackThatCannotSyncStopsNoGuest(t *testing.T) {
	s := three(noHA, shortUpdate, replicatedGuest("pve1", 152, "qemu", true), with("soak=5m", "on_node_failure=rollback", "policy=migrate_with_disks"))
	inWorld(t, s, func(t *testing.T, w *world) {
		w.must("pve1", "pvesr create-local-job 152-0 pve2 --schedule '*/2' && sleep 120")
		c := w.controller()
		code, out := c.during(func() {
			w.untilUpgraded("pve1")
			w.arm(lab.Fault{Kind: "fail", Value: "command 'zfs send' failed: exit code 1", Phase: "replication:sync", Target: "pve1", Every: true})
		})
		require.Equal(t, partly, code, out)
		require.True(t, w.hasUpdate("pve1"), out)
		require.Contains(t, out, "the rollback of pve1 failed")
		c.requireFinished(out)
	})
}

// The traces show only a failed migration, so its target is rolled back. The container runs again.
func TestScenarioAContainerDiesAsItsReturnBegins(t *testing.T) {
	s := three(two, shortUpdate, with("on_node_failure=rollback"))
	s.guests = s.guests[2:3]
	s.guests[0].node = "pve2"
	inWorld(t, s, func(t *testing.T, w *world) {
		w.watch.addExcuse(102, "it crashes")
		c := w.controller()
		code, out := c.during(func() {
			w.until(w.has("pve2", "/var/log/dpkg.log"))
			w.arm(lab.Fault{Kind: "guest-kill", Value: "102", Target: "pve1", Phase: "migrate:start"})
		})
		require.Equal(t, partly, code, out)
		require.Contains(t, out, "ct 102 (guest102) on pve1 is DOWN")
		c.requireFinished(out)
	})
}
