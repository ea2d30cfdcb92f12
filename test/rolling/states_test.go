package rolling_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// stoppedState says how to leave pve1 in a state, and which commands status then advises.
type stoppedState struct {
	fault lab.Fault
	hooks string
	// killed says that the run hangs until it is killed, and rolledBack that a rollback follows it.
	killed, rolledBack bool
	advised            []string
}

// stoppingHook runs a command until /root/fixed exists.
func stoppingHook(runbook, point, command string) string {
	return `hook "` + runbook + `" "` + point + `" {
  task "command" "try" { run = "test -e /root/fixed || ` + command + `" }
}
`
}

func TestScenarioTheAdviceForEachStateWorks(t *testing.T) {
	const resume, release, rollback = "resume", "release", "apply rollback"
	fault := func(kind, phase string) lab.Fault { return lab.Fault{Kind: kind, Phase: phase, Target: "pve1"} }
	failing := stoppingHook("rolling_upgrade", "after_reboot", "false")
	for state, stop := range map[string]stoppedState{
		"draining": {fault: fault("hang", "migrate:transfer:100"), killed: true, advised: []string{resume, release}},
		"drained": {
			hooks: stoppingHook("rolling_upgrade", "before_upgrade", "sleep 600"), killed: true, advised: []string{resume, release},
		},
		"installing":     {fault: fault("hang", "apt:setup:pve-manager"), killed: true, advised: []string{resume, rollback}},
		"half installed": {fault: fault("fail", "apt:setup:pve-manager"), advised: []string{resume, rollback}},
		"rebooting":      {fault: fault("sshd-refuse", "boot:done"), advised: []string{resume}},
		"upgraded":       {hooks: failing, advised: []string{resume, rollback, release}},
		"rolled back": {
			hooks: failing + stoppingHook("rollback", "after_reboot", "false"), rolledBack: true, advised: []string{resume, release},
		},
	} {
		for _, verb := range stop.advised {
			t.Run(state+"/"+verb, func(t *testing.T) {
				if raceDetector() || (testing.Short() && verb != stop.advised[len(stop.advised)-1]) {
					t.Skip("make soak has it")
				}
				synctest.Test(t, func(t *testing.T) { stop.follow(t, state, verb) })
			})
		}
	}
}

// follow stops an upgrade, removes the cause, and types one command as status prints it.
func (s stoppedState) follow(t *testing.T, state, verb string) {
	cluster := three()
	cluster.more = s.hooks
	cluster.current = 0
	w := newWorld(t, cluster, 1)
	w.watch.end() // other tests watch the cluster
	if s.fault.Kind != "" {
		(&mix{t: t, w: w, ctx: t.Context()}).fault(s.fault)
	}
	c, site := w.controller(), w.path("site.hcl")
	shown := "pve1: " + state + ", out of service"
	wait := c.start(upgradeWords(w)...)
	if s.killed {
		w.until(w.has("pve1", "/var/lib/pxrun/rolling.json"))
		w.pass(5 * time.Minute)
		c = c.kill()
	}
	_, summary := wait()
	if s.rolledBack {
		_, summary = c.start("apply", "rollback")()
	}
	w.pass(3 * time.Minute)

	_, status := c.run("status", "--no-readiness", "-i", site)
	t.Log(status)
	require.Contains(t, status, shown)
	for _, command := range []string{"resume", "release", "apply rollback"} {
		require.Equal(t, slices.Contains(s.advised, command), strings.Contains(status, "pxrun "+command), command)
	}
	if !s.killed {
		require.Contains(t, summary, shown)
		require.Equal(t, slices.Contains(s.advised, "release"), strings.Contains(summary, ": pxrun release"))
	}

	require.NoError(t, w.lab.ClearFault(0))
	for _, node := range []string{"pve1", "pve2", "pve3"} {
		w.must(node, "touch /root/fixed")
	}
	words := strings.Fields(regexp.MustCompile(`pxrun ` + verb + ` (--arg )?[\w=]+`).FindString(status))[1:]
	if verb != "release" {
		words = append(words, "--auto-approve")
	}
	c.expect(done, append(words, "-i", site)...)
	require.NotContains(t, c.expect(done, "status", "--no-readiness", "-i", site), "out of service")
}

func TestScenarioANewRunFinishesAFailedRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := three()
		cluster.more = stoppingHook("rolling_upgrade", "after_reboot", "false") + stoppingHook("rollback", "after_release", "false")
		cluster.current = 0
		w := newWorld(t, cluster, 1)
		w.watch.end()
		c := w.controller()
		c.start(upgradeWords(w)...)()
		c.start("apply", "rollback")()
		require.Contains(t, c.expect(done, "runs", "list"), "rollback unfinished")

		w.must("pve1", "touch /root/fixed")
		c.expect(done, "apply", "rollback", "--auto-approve", "-i", w.path("site.hcl"))
		require.Contains(t, c.expect(done, "runs", "list"), "failed, rolled back")
	})
}
