package rolling_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

const acceptSharing = `accept "shared_node:db" { reason = "the database tolerates it" }
`

// keptApart has an HA VM on each node. The one on pve1 has the highest ID, so that an enabled rule would move another in its place.
func keptApart(s *shape) {
	s.prefer, s.guests = "", nil
	for i, node := range s.names() {
		spec := guest.Spec{ID: 109 - i, Running: true, MemoryMiB: 1024, Disks: []guest.Disk{{Storage: "san", SizeGiB: 4}}}
		s.guests = append(s.guests, placed{node: node, Spec: spec, ha: true})
	}
}

// addApartRule returns a check that the rule and its guests are as they were.
func (w *world) addApartRule() (requireRestored func()) {
	var sids []string
	for _, g := range w.shape.guests {
		sids = append(sids, g.sid())
	}
	w.must("pve2", "ha-manager rules add resource-affinity db --affinity negative --comment 'a note' --resources "+strings.Join(sids, ","))
	before := w.must("pve2", "cat /etc/pve/ha/rules.cfg")
	return func() {
		w.t.Helper()
		require.Equal(w.t, before, w.must("pve2", "cat /etc/pve/ha/rules.cfg"))
		var nodes []string
		for _, g := range w.shape.guests {
			nodes = append(nodes, w.lab.Guests().Where(g.ID)...)
		}
		require.ElementsMatch(w.t, w.shape.names(), nodes)
		require.NotContains(w.t, w.must("pve2", "ha-manager status"), "maintenance")
	}
}

func (w *world) isRuleDisabled() bool {
	return strings.Contains(w.must("pve2", "cat /etc/pve/ha/rules.cfg"), "disable")
}

func TestScenarioGuestsOfARuleShareANodeIfThatIsAccepted(t *testing.T) {
	for name, failback := range map[string]string{"with failback": "1", "without failback": "0"} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(keptApart, toNineThree), func(t *testing.T, w *world) {
				w.must("pve2", "for id in 107 108 109; do ha-manager set vm:$id --failback "+failback+"; done")
				requireRestored, c := w.addApartRule(), w.controller()
				out := c.expect(refused, append(upgradeWords(w), "--auto-approve", "-i", w.path("site.hcl"))...)
				require.Equal(t, []string{"shared_node:db"}, namesIn(out))
				advice := admin.FirstAdvice(t, out).Alternatives
				require.Len(t, advice, 1)
				code, out := c.asked("yes\n", advice[0]...)
				t.Log(out)
				require.Equal(t, done, code)
				require.Contains(t, out, "it shares a node with another guest of HA rule db")
				require.Equal(t, 2, strings.Count(out, "shared_node:db: two guests"), "the plan and the summary list the acceptance")
				require.Contains(t, out, "pve1: enable HA rule db")
				requireRestored()
				require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(109))

				out = c.expectLine(done, "apply rollback --auto-approve --accept shared_node:db")
				require.False(t, slices.ContainsFunc(w.shape.names(), w.hasUpdate))
				requireRestored()
				c.requireFinished(out)
			})
		})
	}
}

func TestScenarioADisabledRuleIsRestoredAfterAKill(t *testing.T) {
	const drifted = 2
	declare := func(runbook, more string) string {
		return `runbook "` + runbook + `" {
  cluster = cluster.lab
  task "ha_rule" "db" {
    type      = "resource-affinity"
    affinity  = "negative"
    resources = ["vm:107", "vm:108", "vm:109"]
    ` + more + `
  }
}
`
	}
	declared := declare("rules", "disabled = false") + declare("undeclared", "")
	for name, story := range map[string]func(*world, *controller){
		"resume":   func(_ *world, c *controller) { c.expect(done, "resume", "--auto-approve") },
		"release":  func(_ *world, c *controller) { c.expectLine(done, "release pve1") },
		"rollback": func(_ *world, c *controller) { c.expectLine(done, "apply rollback --auto-approve") },
		"release without failback": func(w *world, c *controller) {
			w.must("pve2", "ha-manager set vm:109 --failback 0")
			c.expectLine(done, "release pve1")
		},
		"release without journals": func(w *world, _ *controller) {
			w.loseRunRecords()
			w.controller().expect(done, "release", "pve1", "-i", w.elsewhere())
		},
		"the site leaves the rule alone": func(w *world, c *controller) {
			require.Contains(w.t, c.expectLine(done, "apply rules --auto-approve"), "has taken pve1 out of service")
			require.Contains(w.t, c.expectLine(drifted, "drift rules"), "the change of HA rule db is skipped")
			require.True(w.t, w.isRuleDisabled())
			c.expectLine(done, "drift undeclared")
			c.expectLine(done, "release pve1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := three(keptApart)
			s.more = acceptSharing + declared + stoppingHook("rolling_upgrade", "before_release", "{ touch /root/fixed; sleep 20; }")
			inWorld(t, s, func(t *testing.T, w *world) {
				requireRestored, c := w.addApartRule(), w.controller()
				c.start(upgradeWords(w)...)
				w.until(w.has("pve1", "/root/fixed"))
				c = c.kill()
				w.pass(3 * time.Minute)
				require.True(t, w.isRuleDisabled())
				story(w, c)
				requireRestored()
			})
		})
	}
}

func TestScenarioARevertedDrainRestoresItsRule(t *testing.T) {
	s := three(keptApart)
	s.more = acceptSharing + stoppingHook("rolling_upgrade", "before_upgrade", "false")
	inWorld(t, s, func(t *testing.T, w *world) {
		requireRestored, c := w.addApartRule(), w.controller()
		_, out := c.fail(upgradeWords(w)...)
		require.Contains(t, out, "disable HA rule db")
		requireRestored()
		require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(109))
		require.Empty(t, c.pending())
	})
}

func TestScenarioAnAutomaticRollbackRestoresARule(t *testing.T) {
	s := three(keptApart, toNineThree, with("on_node_failure=rollback"))
	s.more = stoppingHook("rolling_upgrade", "after_reboot", "false")
	inWorld(t, s, func(t *testing.T, w *world) {
		requireRestored, c := w.addApartRule(), w.controller()
		_, out := c.fail(append(upgradeWords(w), "--accept", "shared_node:db")...)
		require.False(t, w.hasUpdate("pve1"))
		requireRestored()
		c.requireFinished(out)
	})
}

func TestScenarioTwoGuestsOfARuleShareANodeBesideAQDevice(t *testing.T) {
	pair := func(s *shape) { s.nodes, s.arbiter, s.current, s.more = 2, true, 0, acceptSharing }
	inWorld(t, three(pair, keptApart), func(t *testing.T, w *world) {
		requireRestored, c := w.addApartRule(), w.controller()
		code, out := c.upgrade()
		require.Equal(t, done, code, out)
		requireRestored()
		c.requireFinished(out)
	})
}
