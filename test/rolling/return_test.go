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

const drainRecordFile = "/var/lib/pxrun/rolling.json"

// breakWithUpdate makes a program fail on pve1 while that node has the update.
func (w *world) breakWithUpdate(program string) {
	(&mix{t: w.t, w: w, ctx: w.t.Context()}).fault(lab.Fault{
		Kind: "fail", Target: "pve1", Package: "pve-manager", Match: "^(/usr/sbin/)?" + program + " ", Every: true, Value: "Compilation failed",
	})
}

// requireOnFirstNode requires that all guests run, and exactly the given guests on pve1.
func (w *world) requireOnFirstNode(ids ...int) {
	w.t.Helper()
	for _, g := range w.shape.guests {
		nodes := w.lab.Guests().Where(g.ID)
		require.Len(w.t, nodes, 1, "guest %d", g.ID)
		require.Equal(w.t, slices.Contains(ids, g.ID), nodes[0] == "pve1", "guest %d runs on %s", g.ID, nodes[0])
	}
}

func TestScenarioGuestsStayAwayFromABrokenNode(t *testing.T) {
	play := func(name string, s shape, test func(w *world, run func(code int, words ...string))) {
		t.Run(name, func(t *testing.T) {
			if raceDetector() {
				t.Skip(tooSlowWithRace)
			}
			synctest.Test(t, func(t *testing.T) {
				s.current = 0
				w := newWorld(t, s, 1)
				w.watch.end() // it would object to a VM that returns to the older version
				c := w.controller()
				test(w, func(code int, words ...string) {
					c.expect(code, append(words, "--auto-approve", "-i", w.path("site.hcl"))...)
				})
			})
		})
	}
	play("until it is rolled back", three(), func(w *world, run func(int, ...string)) {
		w.breakWithUpdate("pct")
		run(partly, upgradeWords(w)...)
		w.requireOnFirstNode()
		run(refused, "resume")
		run(refused, "apply", "release_nodes")
		w.requireOnFirstNode()
		run(done, "apply", "rollback", "--arg", "bring_home=moved")
		w.requireOnFirstNode(100, 101, 102)
	})
	play("until it rolls itself back", three(noHA, with("on_node_failure=rollback")), func(w *world, run func(int, ...string)) {
		w.breakWithUpdate("qm")
		run(partly, upgradeWords(w)...)
		w.requireOnFirstNode(100, 101, 102)
		require.False(w.t, w.has("pve1", drainRecordFile)())
	})
	play("but its stopped guests start", three(with(`guests={101="shutdown"}`)), func(w *world, run func(int, ...string)) {
		w.breakWithUpdate("pve-firewall")
		run(partly, append(upgradeWords(w), "--limit", "pve1")...)
		w.pass(2 * time.Minute)
		w.requireOnFirstNode(101)
		run(done, "resume", "--accept", "function:pve1:firewall")
		w.requireOnFirstNode(100, 101, 102)
	})
	play("although its failure is accepted", three(with("reboot=never")), func(w *world, run func(int, ...string)) {
		w.must("pve1", "ha-manager add ct:102")
		w.pass(time.Minute)
		w.breakWithUpdate("pct")
		run(partly, append(upgradeWords(w), "--limit", "pve1", "--accept", "function:pve1:pct")...)
		code, out := w.controller().run("release", "pve1", "-i", w.path("site.hcl"))
		require.Equal(w.t, refused, code, out)
		w.requireOnFirstNode()
		run(done, "apply", "rollback", "--arg", "bring_home=moved")
		w.requireOnFirstNode(100, 101, 102)
	})
	play("after a failed start", three(with("on_node_failure=rollback", "reboot=never")), func(w *world, run func(int, ...string)) {
		_, err := w.lab.AddFault(lab.Fault{Kind: "fail", Target: "pve1", Package: "pve-container", Phase: "guest:start:ct", Every: true})
		require.NoError(w.t, err)
		run(partly, upgradeWords(w)...)
		w.requireOnFirstNode(100, 101, 102)
		require.False(w.t, w.has("pve1", drainRecordFile)())
	})
}

func TestScenarioARollbackStartsAGuestThatIsStuckWithItsDisk(t *testing.T) {
	for name, command := range map[string]string{
		"the first advice": `(?s:ct 102 \S+ is down.*?)pxrun (.*)`,
		"from the summary": `(?s:ct 102 \S+ on pve1 is DOWN\..*?)pxrun ((?:apply|resume|release) .*)`,
		"automatically":    "",
	} {
		t.Run(name, func(t *testing.T) {
			s := three(noHA, with("reboot=never", "policy=migrate_with_disks"))
			if command == "" {
				with("on_node_failure=rollback")(&s)
			}
			s.guests[2].Disks[0].Storage = "local-lvm"
			onSmallSite(t, s, func(w *world, c *controller) {
				w.breakWithUpdate("(pct (unlock|start|migrate)|pvesh create)")
				out := c.onSite(partly, strings.Join(upgradeWords(w), " ")+" --auto-approve")
				require.Regexp(w.t, `ct 102.* is down`, out)
				if command != "" {
					require.Empty(w.t, w.lab.Guests().Where(102))
					advice := regexp.MustCompile(command).FindStringSubmatch(out)
					require.NotNil(w.t, advice, out)
					c.expect(done, append(strings.Fields(advice[1]), "--auto-approve")...)
				}
				for _, g := range s.guests {
					require.Len(w.t, w.lab.Guests().Where(g.ID), 1, "guest %d", g.ID)
				}
			})
		})
	}
}
