package rolling_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// sleepy is a cluster whose guests run on pve2, and whose site accepts that some nodes are off.
func sleepy(nodes int, accepted ...string) shape {
	s := three()
	s.nodes = nodes
	s.current = 0
	for i := range s.guests {
		s.guests[i].node = "pve2"
	}
	for _, node := range accepted {
		s.more += fmt.Sprintf("accept \"offline:%s\" { reason = \"saves power\" }\n", node)
	}
	s.out += max(len(accepted), 1)
	return s
}

func (w *world) switchOff(nodes ...string) {
	for _, node := range nodes {
		w.lab.Machine(node).PowerOff()
	}
	w.pass(4 * time.Minute)
}

func (w *world) switchOn(node string) {
	w.lab.Machine(node).PowerOn()
	w.pass(5 * time.Minute)
}

// onSite runs a command on the world's site, and wants an exit code.
func (c *controller) onSite(code int, line string) string {
	c.w.t.Helper()
	return c.expect(code, append(strings.Fields(line), "-i", c.w.path("site.hcl"))...)
}

const quickUpgrade = "rolling_upgrade --arg soak=1s --arg containers=restart_container"

func TestScenarioOfflineNodeIsNamedOnceAndCatchesUp(t *testing.T) {
	s := sleepy(5)
	s.zfs = true
	inWorld(t, s, func(t *testing.T, w *world) {
		old := w.version("pve1", "pve-manager")
		w.must("pve1", "qm create 900")
		w.must("pve3", "qm create 901 --scsi0 tank:1 && pvesr create-local-job 901-0 pve1 --schedule '*/2'")
		w.pass(3 * time.Minute)
		w.switchOff("pve1")
		c := w.controller()
		out := c.onSite(6, "plan rolling_upgrade")
		require.Equal(t, 1, strings.Count(out, "pve1 is not responding"))
		require.Contains(t, out, "--accept offline:pve1")
		require.Contains(t, out, "restart_container")
		require.Contains(t, c.onSite(4, "plan release_nodes"), "--accept offline:pve1")
		require.NotContains(t, c.onSite(6, "plan rolling_reboot --limit pve3"), "no route to host")
		c.onSite(6, "plan maintenance --arg node=pve1 --accept offline:pve1")

		c.onSite(done, "plan "+quickUpgrade+" --accept offline:pve1 --out "+w.path("plan"))
		require.Contains(t, c.expect(done, "apply", w.path("plan")), "pve1 is offline and skipped")
		require.NotEqual(t, old, w.version("pve5", "pve-manager"))
		for _, runbook := range []string{"health_check", "release_nodes", "rolling_restart", "rolling_reboot"} {
			require.Contains(t, c.onSite(done, "apply --auto-approve --accept offline:pve1 "+runbook), "pve1 is offline and skipped")
		}

		w.switchOn("pve1")
		require.NotContains(t, c.onSite(done, "apply --auto-approve --accept offline:pve1 "+quickUpgrade), "is off")
		require.Equal(t, w.version("pve5", "pve-manager"), w.version("pve1", "pve-manager"))
		w.switchOff("pve1")
		require.Contains(t, c.onSite(6, "plan rollback --accept offline:pve1"), "changed only nodes that are powered off")
	})
}

func TestScenarioOfflineNodeMissesARollback(t *testing.T) {
	inWorld(t, sleepy(5, "pve1"), func(t *testing.T, w *world) {
		old := w.version("pve1", "pve-manager")
		w.controller().onSite(done, "apply --auto-approve --limit pve1,pve3 "+quickUpgrade)
		w.switchOff("pve1")
		colleague := w.controller()
		require.Regexp(t, `Guest policies from run \w+: containers`, colleague.onSite(done, "apply rollback --auto-approve"))
		require.Equal(t, old, w.version("pve3", "pve-manager"))

		w.switchOn("pve1")
		colleague.onSite(done, "apply rollback --auto-approve")
		colleague.onSite(done, "apply --auto-approve "+quickUpgrade)
		require.Equal(t, old, w.version("pve1", "pve-manager"))
	})
}

func TestScenarioOfflineNodesOnResumeAndOneWakes(t *testing.T) {
	inWorld(t, sleepy(7, "pve1", "pve7"), func(t *testing.T, w *world) {
		old := w.version("pve1", "pve-manager")
		w.switchOff("pve1", "pve7")
		c := w.controller()
		wait := c.start(strings.Fields("apply " + quickUpgrade + ` --arg canary_nodes=["pve3"]`)...)
		w.until(w.has("pve3", "/var/lib/pxrun/rolling.json"))
		next := c.kill()
		wait()
		wait = next.start("resume")
		w.until(func() bool { return w.version("pve3", "pve-manager") != old })
		w.switchOn("pve1")
		code, out := wait()
		require.Equal(t, done, code)
		require.Contains(t, out, "pve7 is offline and skipped")
		require.NotContains(t, out, "files of finished jobs")
		require.Equal(t, old, w.version("pve1", "pve-manager"))
	})
}

func TestScenarioOfflineNodeAndCeph(t *testing.T) {
	s := sleepy(5, "pve1", "pve5")
	withCeph(&s)
	s.more += `schedule "night" {
  runbook   = runbook.rolling_upgrade
  cron      = "0 2 * * *"
  arguments = { containers = "restart_container", soak = "1s" }
}
`
	inWorld(t, s, func(t *testing.T, w *world) {
		c := w.controller()
		w.switchOff("pve1")
		require.Contains(t, c.onSite(6, "plan maintenance --arg node=pve2"), "Ceph", "one of three monitors is off")
		c.onSite(done, "apply --auto-approve --limit pve4 "+quickUpgrade) // it has no Ceph daemon
		w.switchOn("pve1")
		w.switchOff("pve5")
		require.Contains(t, c.onSite(done, "schedule run night --auto-approve"), "pve5 is offline and skipped")
		require.Contains(t, c.onSite(done, "plan maintenance --arg node=pve2"), `Guest policies from schedule "night": containers`)
	})
}

func TestScenarioOfflineDoesNotCoverLostQuorumOrSSH(t *testing.T) {
	inWorld(t, sleepy(3, "pve1"), func(t *testing.T, w *world) {
		w.must("pve1", "systemctl stop ssh")
		require.NotContains(t, w.controller().onSite(6, "plan "+quickUpgrade), "is offline and skipped")
		w.switchOff("pve1")
		require.Contains(t, w.controller().onSite(6, "plan "+quickUpgrade), "quorum")
	})
}

func TestScenarioOfflineNodeDuringMaintenance(t *testing.T) {
	s := sleepy(5, "pve2")
	s.guests = three().guests
	inWorkshop(t, s, func(t *testing.T, w workshop) {
		w.switchOff("pve2")
		ended := w.handOver("")
		w.c.expect(done, "approve", "last")
		require.Regexp(t, `(?s)^exit 0.*pve2 is offline and skipped`, <-ended)
		w.requireBack()
	})
}

func TestScenarioOfflineSpareOfAPair(t *testing.T) {
	const twoNode = `s/provider: .*/&\n  two_node: 1`
	for name, pair := range map[string]struct {
		edit string
		code int
	}{
		"qdevice":       {"", done},
		"no wait":       {twoNode + `\n  wait_for_all: 0/`, done},
		"waits for all": {twoNode + "/", 6},
	} {
		t.Run(name, func(t *testing.T) {
			s := sleepy(2, "pve1")
			s.arbiter = pair.edit == ""
			if !s.arbiter {
				noHA(&s)
			}
			onSmallSite(t, s, func(w *world, c *controller) {
				if !s.arbiter {
					w.must("pve1", "cd /etc/pve && sed 's/config_version: .*/config_version: 99/; "+pair.edit+"' corosync.conf >new && mv new corosync.conf && sleep 5")
				}
				w.switchOff("pve1")
				old := w.must("pve2", "uname -r")
				c.onSite(6, "plan rolling_upgrade") // the guests need a policy
				out := c.onSite(pair.code, "apply rolling_upgrade --auto-approve --arg soak=1s --arg policy=shutdown --arg containers=shutdown")
				require.Equal(w.t, pair.code == done, old != w.must("pve2", "uname -r"))
				require.NotRegexp(w.t, "pve1.*: in service", out)
				for _, g := range s.guests {
					require.Len(w.t, w.lab.Guests().Where(g.ID), 1, "guest %d", g.ID)
				}
			})
		})
	}
}

func TestScenarioOfflineSpareBlocksAChangeOfTheQDevicePackage(t *testing.T) {
	s := sleepy(2, "pve1")
	s.arbiter = true
	onSmallSite(t, s, func(w *world, c *controller) {
		const name, policies = "corosync-qdevice", " --arg soak=1s --arg policy=shutdown --arg containers=shutdown"
		old := w.version("pve2", name)
		for _, node := range s.names() {
			update, _ := w.lab.Machine(node).Installed(name)
			update.Version += "+u1"
			w.lab.Machine(node).Publish(update)
			w.must(node, "apt-get update")
		}
		for _, runbook := range []string{"rolling_upgrade", "rollback"} {
			w.switchOff("pve1")
			require.Contains(w.t, c.onSite(refused, "plan "+runbook+policies), "could fence itself")
			w.switchOn("pve1")
			c.onSite(done, "apply --auto-approve "+runbook+policies)
			w.must("pve2", "corosync-quorumtool -s | grep 'Total votes: *3'")
		}
		require.Equal(w.t, old, w.version("pve2", name))
	})
}

func TestScenarioOfflineNodeInTheRunbooksOfASite(t *testing.T) {
	s := sleepy(3)
	s.more = `accept "offline:pve1" {
  reason       = "saves power"
  intermittent = true
}
runbook "state" {
  cluster = cluster.lab
  task "corosync_link" "links" {}
  task "file" "note" {
    path    = "/root/note"
    content = "x"
  }
}
runbook "work" {
  cluster = cluster.lab
  task "command" "copy" {
    hosts = ["pve1"]
    run   = "true"
  }
  task "command" "delete" { run = "rm /root/note" }
}
`
	inWorld(t, s, func(t *testing.T, w *world) {
		c := w.controller()
		require.NotContains(t, c.onSite(done, "status"), "remove the accept")
		w.must("pve1", "systemctl stop ssh")
		c.onSite(4, "plan state")
		w.switchOff("pve1")
		c.onSite(4, "plan state --limit pve1")
		c.onSite(done, "plan state --out "+w.path("plan"))
		c.expect(done, "apply", w.path("plan"))
		c.onSite(4, "apply work --auto-approve")
		require.Contains(t, c.onSite(done, "drift state"), "saves power")
		w.switchOn("pve1")
		c.onSite(2, "drift state")
	})
}
