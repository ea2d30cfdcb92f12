package night_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const restartingRunbooks = `
runbook "move" {
  cluster = cluster.pve
  task "migrate" "web" {
    guests = [200]
    target = "pve2"
    restart = true
  }
}
runbook "script" {
  cluster = cluster.pve
  script  = "reboot.lua"
}
runbook "motd" {
  cluster = cluster.pve
  task "file" "motd" {
    path    = "/etc/motd"
    content = "hello"
  }
}
`

// gated adds the cluster pve, whose vm 101 has the tag postgresql, and a gate for a tag.
func (n *night) gated(tag string) *controller {
	n.container = true
	n.cluster("pve", 3, "kernel")
	n.files = map[string]string{"reboot.lua": `cluster():guest(101):reboot()`, "open.lua": `pass()`}
	n.site += restartingRunbooks + "defaults \"rolling_upgrade\" { containers = \"restart_container\" }\n"
	n.site += fmt.Sprintf("gate \"pg\" {\n guests = tag(%q)\n script = \"open.lua\"\n}\n", tag)
	ann := n.laptop("ann")
	ann.ask("pve1", "qm set 101 --tags postgresql")
	return ann
}

func TestAGateWithoutGuestsRefusesWhatRestartsGuests(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		ann := n.gated("postgres")
		restarting := []string{"rolling_upgrade", "rolling_reboot --arg reboot=always", "maintenance --arg node=pve1", "move", "script"}
		for _, runbook := range restarting {
			plan := strings.Fields("plan " + runbook)
			code, out := ann.run(plan...)
			require.Equal(t, engine.ExitRefused, code, out)
			advice := regexp.MustCompile(`--accept '?(gate_tag:\w+)`).FindStringSubmatch(out)
			require.NotNil(t, advice, out)
			ann.must(append(plan, "--accept", advice[1])...)
		}
		ann.must("plan", "motd")
		ann.must("plan", "cluster_stop")

		ann.ask("pve1", "qm set 101 --tags postgres")
		for _, runbook := range restarting {
			ann.must(strings.Fields("plan " + runbook)...)
		}
	})
}

func TestAGateWithoutGuestsStopsNoRollback(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		ann := n.gated("postgresql")
		before := n.installed("pve1", "proxmox-default-kernel") + n.installed("pve1", "libc6")
		require.NoError(t, n.labs[0].AddUpdates([]string{"pve1", "pve2", "pve3"}, "libc"))
		ann.must("apply", "rolling_upgrade", "--auto-approve", "--arg", "soak=0s", "--limit", "pve1")
		ann.ask("pve1", "pvesh set /nodes/$(ls /etc/pve/nodes/*/qemu-server/101.conf | cut -d/ -f5)/qemu/101/config --delete tags")
		ann.must("apply", "rollback", "--auto-approve")
		require.Equal(t, before, n.installed("pve1", "proxmox-default-kernel")+n.installed("pve1", "libc6"))
	})
}

func TestAGateMayHaveItsGuestsInAnotherCluster(t *testing.T) {
	for name, c := range map[string]struct {
		tag, otherTag string
		otherIsOff    bool
		want          int
	}{
		"the other cluster has the tag":        {tag: "redis", otherTag: "redis"},
		"it has the tag, and ours a close one": {tag: "postgres", otherTag: "postgres"},
		"no cluster has the tag":               {tag: "redis", otherTag: "web", want: engine.ExitRefused},
		"the other cluster is off":             {tag: "redis", otherTag: "redis", otherIsOff: true},
		"it is off, and ours has a close tag":  {tag: "postgres", otherTag: "web", otherIsOff: true, want: engine.ExitRefused},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.cluster("far", 1)
				ann := n.gated(c.tag)
				ann.ask("far1", "qm create 300 --tags "+c.otherTag)
				if c.otherIsOff {
					n.fault(lab.Fault{Kind: "power-off", Target: "far1"})
				}
				code, out := ann.run("apply", "rolling_upgrade", "--cluster", "pve", "--limit", "pve1", "--arg", "soak=0s", "--auto-approve")
				require.Equal(t, c.want, code, out)
			})
		})
	}
}
