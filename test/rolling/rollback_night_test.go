package rolling_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"
)

const pager = `
secret "pager" { env = "PAGER_URL" }
notify "pager" { url = secret.pager }
`

// badNight is an update that fails on pve1.
type badNight struct {
	shape  shape
	faults []lab.Fault
}

// onBadNights plays each on a lab, and wants the cluster as it was afterwards. With -short it plays only one.
func onBadNights(t *testing.T, short string, play func(t *testing.T, w *world)) {
	t.Helper()
	crash := func(unit string) []lab.Fault {
		return []lab.Fault{{Kind: "daemon-crash", Value: unit, Package: "pve-manager", Phase: "boot:done", After: 5 * time.Second}}
	}
	hook := func(run string) func(*shape) {
		return func(s *shape) {
			s.more = `hook "rolling_upgrade" "before_drain" {
  task "command" "mute" { run = "touch /root/muted" }
}
hook "rolling_upgrade" "after_reboot" {
  task "command" "try" { run = "` + run + `" }
}
hook "rolling_upgrade" "after_release" {
  task "command" "unmute" { run = "rm /root/muted" }
}`
		}
	}
	all := func(s *shape) { s.current = 0 }
	lone := func(s *shape) { s.nodes, s.current, s.lone, s.guests = 1, 0, true, s.guests[:1] }
	vmCrash := lab.Fault{Kind: "guest-crash", Package: "pve-qemu-kvm", Phase: "guest:arrived:vm", After: 20 * time.Second}
	pair := func(s *shape) { s.nodes = 2 }
	lateCrash := vmCrash // after the release, which would start it again
	lateCrash.After = 150 * time.Second
	lateCrash.Value = "100" // without HA, which would start it again too
	for name, night := range map[string]badNight{
		"installation": {three(all, with(`guests={100="shutdown"}`)), []lab.Fault{{Kind: "die", Phase: "apt:extract", Target: "pve1"}}},
		"fallback":     {three(all, with("fallback_kernel=true")), []lab.Fault{{Kind: "kernel-panic", Target: "pve1"}}},
		"apt":          {three(all), []lab.Fault{{Kind: "fail", Phase: "apt:setup:pve-manager", Target: "pve1"}}},
		"hook":         {three(all, hook("false")), nil},
		"corosync":     {three(all, withCeph), crash("corosync")},
		"pmxcfs":       {three(all, withCeph, hook("sleep 60; systemctl stop pve-cluster ceph-osd@0; false")), nil},
		"lone":         {three(lone, with("policy=shutdown"), hook("sleep 60; systemctl stop pve-cluster; false")), nil},
		"pair":         {three(all, noHA, pair, with("allow_quorum_loss=true"), hook("sleep 60; systemctl stop corosync; false")), nil},
		"crashed":      {three(all, with("soak=5m")), []lab.Fault{lateCrash}},
		"incident":     {three(all, with("soak=2m", "policy=shutdown")), []lab.Fault{vmCrash}},
	} {
		t.Run(name, func(t *testing.T) {
			if raceDetector() || (testing.Short() && name != short) {
				t.Skip("make soak has it")
			}
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, night.shape, 1)
				w.watch.end() // other tests watch the cluster
				const state = "uname -r; dpkg-query -W; ls /root/muted /var/lib/pxrun/rolling.json /etc/pve/priv/pxrun-update.json 2>&1; :"
				w.must("pve1", "cd /root/.ssh; cat authorized_keys >authorized_keys2") // for a login without pmxcfs
				before := w.must("pve1", state)
				for _, f := range night.faults {
					(&mix{t: t, w: w, ctx: t.Context()}).fault(f)
				}
				play(t, w)
				require.Equal(t, before, w.must("pve1", state))
				for _, g := range night.shape.guests {
					require.Len(t, w.lab.Guests().Where(g.ID), 1, "guest %d", g.ID)
				}
				code, out := w.controller().run("status", "-i", w.path("site.hcl"))
				require.Equal(t, done, code, out)
			})
		})
	}
}

func TestScenarioANightRollsItsFailedNodeBack(t *testing.T) {
	onBadNights(t, "crashed", func(t *testing.T, w *world) {
		w.write("pager.hcl", pager)
		c := w.controller()
		code, sent := c.notified(append(upgradeWords(w), "--auto-approve", "--arg", "on_node_failure=rollback",
			"-i", w.path("site.hcl"), "-i", w.path("pager.hcl"))...)
		require.Equal(t, partly, code)
		paged := sent["to://pager"]
		require.NotEmpty(t, paged)
		for _, early := range paged[:len(paged)-1] {
			require.Regexp(t, "has an incident|is on hold|is DOWN|running again", early)
		}
		if strings.HasSuffix(t.Name(), "/crashed") {
			require.Len(t, paged, 2, "the incident is notified before the rollback")
		}
		require.Regexp(t, `failed: the update was rolled back on pve1, and the cluster is healthy\n.*\nCause: .*pve1`, paged[len(paged)-1])
		require.Empty(t, c.pending())
		code, out := c.run("resume", "--auto-approve")
		require.Equal(t, nothingToGo, code, out)
	})
}

func TestScenarioAColleagueTypesTheAdvisedRollback(t *testing.T) {
	onBadNights(t, "pmxcfs", func(t *testing.T, w *world) {
		c := w.controller()
		code, out := c.upgrade()
		require.Equal(t, partly, code, out)
		t.Log(out)
		command, _, _ := strings.Cut(out[strings.LastIndex(out, "apply rollback"):], " --state-dir")
		words := strings.Fields(strings.NewReplacer("'", "", "\\\n", "").Replace(command))
		code, out = w.controller().run(append(words, "--auto-approve", "-i", w.path("site.hcl"))...)
		t.Log(out)
		require.Equal(t, done, code)
		code, out = c.run("resume", "--auto-approve")
		require.Equal(t, nothingToGo, code, out)
		require.Contains(t, out, "rolled back the update on pve1")
		_, out = c.run("runs")
		require.Contains(t, out, "failed, rolled back")
		if strings.HasSuffix(t.Name(), "/crashed") { // this rollback has never seen it run
			w.on("pve1", "qm start 100")
		}
	})
}

func TestScenarioARollbackFirstReturnsTheNodeThatAKilledRunHasDrained(t *testing.T) {
	s := three()
	s.guests, s.updates = s.guests[3:], []string{"pve-manager=9.1.9"}
	s.args = []string{"soak=5m", "on_node_failure=rollback", `canary_nodes=["pve1"]`}
	s.nodes, s.current, s.arbiter = 2, 0, true
	inWorld(t, s, func(t *testing.T, w *world) {
		w.watch.addExcuse(103, "it crashes")
		old := w.must("pve1", "dpkg-query -W pve-manager")
		first := w.controller()
		var running conc.WaitGroup
		running.Go(func() { first.upgrade() })
		w.until(w.has("pve1", "/var/log/dpkg.log"))
		w.until(w.has("pve2", "/var/lib/pxrun/rolling.json"))
		w.until(func() bool { return !w.runs("pve2", 103)() })
		w.pass(10 * time.Second)
		next := first.kill()
		running.Wait()
		(&mix{t: t, w: w}).fault(lab.Fault{Kind: "guest-crash", Target: "pve1", Value: "103"})
		w.pass(settles)

		code, out := next.resume()
		require.Equal(t, partly, code, out)
		require.Equal(t, old, w.must("pve1", "dpkg-query -W pve-manager"), out)
		require.Empty(t, (&mix{t: t, w: w, shape: s}).state(), out)
		require.Len(t, w.lab.Guests().Where(103), 1)
		require.Empty(t, next.pending())
	})
}

// failRollbackDrain gives pve1 an incident during its soak. VM 100 cannot leave it for the automatic rollback.
func failRollbackDrain(t *testing.T, incident lab.Fault, check func(m *mix, c *controller, out string)) {
	t.Helper()
	s := three(with("soak=5m", "on_node_failure=rollback", "bring_home=moved", `canary_nodes=["pve1"]`))
	s.current = 0
	inWorld(t, s, func(t *testing.T, w *world) {
		m := &mix{t: t, w: w, shape: s}
		c := w.controller()
		var code int
		var out string
		var running conc.WaitGroup
		running.Go(func() { code, out = c.upgrade() })
		w.until(w.has("pve1", "/var/log/dpkg.log"))
		w.until(func() bool { return !w.has("pve1", "/var/lib/pxrun/rolling.json")() })
		m.fault(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:100", Every: true})
		m.fault(incident)
		running.Wait()

		require.Equal(t, partly, code, out)
		require.Contains(t, out, "rollback/evacuate")
		check(m, c, out)
	})
}

func TestScenarioTheFailedDrainOfARollbackIsReverted(t *testing.T) {
	failRollbackDrain(t, lab.Fault{Kind: "daemon-crash", Value: "pvedaemon", Target: "pve1"}, func(m *mix, c *controller, out string) {
		require.Empty(m.t, m.state(), out)
		require.Empty(m.t, c.pending(), out)
		require.Equal(m.t, []string{"pve1"}, m.w.lab.Guests().Where(102), out)
	})
}

func TestScenarioNoGuestReturnsToAHazardAfterARollbacksDrain(t *testing.T) {
	failRollbackDrain(t, lab.Fault{Kind: "nic-hang", Target: "pve1"}, func(m *mix, c *controller, out string) {
		for _, id := range []int{101, 102} {
			require.Len(m.t, m.w.lab.Guests().Where(id), 1, out)
			require.NotContains(m.t, m.w.lab.Guests().Where(id), "pve1", out)
		}
		require.True(m.t, m.requested("pve1"), out)

		code, released := c.run("release", "--all", "-i", m.w.path("site.hcl"))
		require.Equal(m.t, done, code, released)
		m.w.pass(settles)
		require.Empty(m.t, m.state(), released)
	})
}

func TestScenarioNoGuestReturnsToAHazardThatARollbackDidNotKnow(t *testing.T) {
	for name, phase := range map[string]string{"after a finished update": "", "during the drain": "migrate:transfer:101"} {
		t.Run(name, func(t *testing.T) {
			s := three()
			s.current = 2
			inService(t, s, "", func(t *testing.T, v service) {
				v.succeed("apply rolling_upgrade --arg bring_home=moved --arg containers=restart_container")
				v.inject(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:100", Every: true})
				v.inject(lab.Fault{Kind: "nic-hang", Target: "pve1", Phase: phase})
				v.pass(time.Minute)
				require.Contains(t, v.fail("apply rollback --limit pve1 --arg containers=restart_container"), "migration aborted")
				v.pass(settles)
				for _, id := range []int{101, 102} {
					require.Len(t, v.lab.Guests().Where(id), 1)
					require.NotContains(t, v.lab.Guests().Where(id), "pve1")
				}
			})
		})
	}
}
