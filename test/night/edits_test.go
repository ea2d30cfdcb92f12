package night_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAPauseSurvivesRenames(t *testing.T) {
	at(t, "2027-01-10 01:58", func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit", "cluster=cluster.pve")
		ann := n.server("ann")
		ann.must("schedule", "pause", "nightly", "--until", "14d", "--reason", "freeze")
		n.changeSite(strings.Replace(n.site, `"nightly"`, `"weekly"`, 1), ann)
		require.Contains(t, ann.must("schedule", "list"), "freeze")
		n.changeSite(strings.Replace(n.site, "cluster=cluster.pve", "clusters = [cluster.pve]", 1), ann)
		n.ends("weekly.pve", "skipped")
		code, out := ann.run("schedule", "run", "weekly.pve", "--auto-approve")
		require.Equal(t, 6, code, out)
		require.Equal(t, ",,", n.visits())
		ann.must("schedule", "resume", "weekly")
		ann.must("schedule", "run", "weekly.pve", "--auto-approve")
	})
}

const upgradeSettings = `
variable "soak" { default = "1s" }
variable "unused" { default = 1 }
defaults "rolling_upgrade" {
  reboot     = "never"
  soak       = var.soak
  policy     = env("POLICY", "block")
  guests     = { "101" = "leave" }
  bring_home = "moved"
  canary     = timestamp() == "" ? 2 : 1
}
hook "rolling_upgrade" "between_nodes" {
  task "command" "note" {
    run   = "echo one ${file("note.txt")}"
    stdin = secret.chat
  }
}
# more
`

func TestOnlyEditsThatAffectTheRunNeedANewApproval(t *testing.T) {
	at(t, askedAt, func(t *testing.T, n *night) {
		n.cluster("pve", 1)
		n.files = map[string]string{"note.txt": "first"}
		n.site += upgradeSettings
		n.nightly("rolling_upgrade", askEarly, `arguments = { bring_home = "moved" }`)
		ann := n.server("ann")
		n.pass(time.Minute)
		staysApproved := func(change func()) bool {
			require.NotContains(t, n.laptop("bob").must("schedule", "approve", "nightly"), "differ")
			change()
			n.pass(time.Minute)
			return n.entry("nightly").Question.Yes
		}
		for _, edit := range []struct {
			from, to string
			stays    bool
		}{
			{"# more", "# more comments", true},
			{"default = 1", "default = 2", true},
			{`"never"`, `lower("NEVER")`, true},
			{`  bring_home = "moved"`, "", true},
			{`"takeover", `, "", true},
			{"NEVER", "ALWAYS", false},
			{`"1s"`, `"2s"`, false},
			{`"block"`, `"shutdown"`, false},
			{`"leave"`, `"shutdown"`, false},
			{"echo one", "echo two", false},
			{"# more", "defaults \"rolling_upgrade\" {\n cluster = cluster.pve\n reboot = \"auto\"\n}\n# more", false},
			{"ALWAYS", "NEVER", true},
			{"# more", "accept \"zfs:pve1\" { reason = \"known\" }\n# more", false},
		} {
			require.Contains(t, n.site, edit.from)
			stays := staysApproved(func() { n.changeSite(strings.Replace(n.site, edit.from, edit.to, 1), ann) })
			require.Equal(t, edit.stays, stays, edit)
		}
		n.pass(time.Minute)
		connections := ann.Connections()
		n.pass(3 * time.Minute)
		require.Equal(t, connections, ann.Connections(), "ticks are idle while the request waits")
		require.False(t, staysApproved(func() {
			n.files["note.txt"] = "second"
			require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(ann.site), "note.txt"), []byte("second"), 0o600))
		}))
		require.False(t, staysApproved(func() { ann.flags = []string{"--var", "soak=3s"} }))
	})
}

func TestAPauseSurvivesARenameOfScheduleAndRunbook(t *testing.T) {
	at(t, "2027-01-10 01:56", func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		ann := n.server("ann")
		n.pass(time.Minute)
		n.laptop("bob").must("schedule", "pause", "nightly", "--until", "14d")
		rename := strings.NewReplacer(`"nightly"`, `"weekly"`, `runbook "visit"`, `runbook "tour"`, "runbook.visit", "runbook.tour")
		n.changeSite(rename.Replace(n.site), ann)
		n.ends("weekly", "skipped")
		n.received("pager", "the pause now applies to: weekly")
		n.laptop("cat").must("schedule", "resume", "weekly")
		ann.must("schedule", "run", "weekly", "--auto-approve")
		require.Nil(t, n.entry("nightly").Pause)
	})
}

func TestAnEditHoldsTheLaterWavesUntilItIsApproved(t *testing.T) {
	for name, edit := range map[string][2]string{
		"argument": {`reboot = "never"`, `reboot = "auto"`},
		"default":  {`soak = "1s"`, `soak = "2s"`},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.cluster("staging", 1, "pve-manager=9.1.9")
				n.cluster("east", 1, "pve-manager=9.1.9")
				n.site += `
					wave "first" { clusters = cluster.staging }
					wave "second" { clusters = "*" }
					defaults "rolling_upgrade" { soak = "1s" }
				`
				n.schedule("weekly", "rolling_upgrade", "0,20 2 * * SUN", `clusters = "*"`, `later_waves = "10,15,25 2 * * *"`,
					`arguments = { reboot = "never" }`, "approval {}")
				ann := n.server("ann")
				n.pass(90 * time.Second)
				ann.must("schedule", "approve", "weekly")
				n.ends("weekly.staging", "changed")
				n.changeSite(strings.Replace(n.site, edit[0], edit[1], 1), ann)
				n.until(func() bool { return len(n.subjects("pager")) == 3 })
				require.Equal(t, []string{"staging1"}, n.having("9.1.9"))
				n.received("pager", "needs an approval", "cluster east have changed since the approval", "needs an approval")
				ann.must("schedule", "approve", "weekly")
				n.until(func() bool { return n.hasManager("east1", "9.1.9") })
			})
		})
	}
}
