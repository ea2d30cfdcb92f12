package rolling_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func onStorage(storage string, g guest.Spec) placed {
	g.Running = true
	g.Disks = []guest.Disk{{Storage: storage, SizeGiB: 1}}
	return placed{node: "pve1", Spec: g, mayStop: true}
}

// nasSite has the NAS in VM 200, without onboot, and its client 100, which Proxmox VE would start first.
func nasSite(nodes int) shape {
	return shape{nodes: nodes, pve: nine, args: []string{`guests={"100"="shutdown","200"="shutdown"}`}, guests: []placed{
		onStorage("local-lvm", guest.Spec{ID: 200, System: "nas"}),
		onStorage("san", guest.Spec{ID: 100, OnBoot: true, Options: map[string]string{"startup": "order=1"}}),
	}}
}

const clientsFirst = "shutdown 100, shutdown 200, start 200, start 100"

func (c *controller) applies(runbook string, more ...string) string {
	c.w.t.Helper()
	code, out := c.run(append([]string{"apply", runbook, "-i", c.w.path("site.hcl"), "--auto-approve"}, more...)...)
	require.Zero(c.w.t, code, out)
	return out
}

func TestScenarioServersOutlastTheirClients(t *testing.T) {
	underHA := nasSite(3)
	underHA.guests[1].ha = true
	for name, s := range map[string]shape{"one node": nasSite(1), "three nodes and HA": underHA} {
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, s, func(w *world, c *controller) {
				code, out := c.upgrade()
				require.Zero(w.t, code, out)
				require.Contains(w.t, out, "depends on vm 200")
				require.Equal(w.t, clientsFirst, w.powerTasks(), out)
				w.requireAsBefore()

				out = c.applies("rollback")
				require.Equal(w.t, clientsFirst+", "+clientsFirst, w.powerTasks(), out)
				w.requireAsBefore()
			})
		})
	}
}

func TestScenarioServersStartFirstAfterAFailure(t *testing.T) {
	for _, next := range [][]string{{"resume", "--auto-approve"}, {"release", "pve1"}, {"apply", "rollback", "--auto-approve"}} {
		t.Run(next[0], func(t *testing.T) {
			s := nasSite(3)
			s.current = 2
			onSmallSite(t, s, func(w *world, c *controller) {
				_, err := w.lab.AddFault(lab.Fault{Kind: "die", Phase: "apt:setup"})
				require.NoError(w.t, err)
				code, out := c.upgrade()
				require.NotZero(w.t, code, out)
				require.Equal(w.t, clientsFirst, w.powerTasks(), out)
				w.must("pve1", "dpkg --configure -a")
				code, out = c.run(append(next, "-i", w.path("site.hcl"))...)
				require.Zero(w.t, code, out)
				if next[0] != "release" { // The node is drained again.
					require.Equal(w.t, clientsFirst+", "+clientsFirst, w.powerTasks(), out)
				}
				w.requireAsBefore()
			})
		})
	}
}

func TestScenarioServersInAClusterStop(t *testing.T) {
	onSmallSite(t, nasSite(1), func(w *world, c *controller) {
		require.Contains(w.t, c.applies("cluster_stop"), "depends on vm 200")
		out := c.applies("cluster_start")
		require.Equal(w.t, clientsFirst, w.powerTasks(), out)
		w.requireAsBefore()
	})
}

func TestScenarioServersInAMajorUpgrade(t *testing.T) {
	s := nasSite(1)
	s.pve = lastEight
	s.args = append(s.args, `decided={console="ok",backups="ok","cluster:votes"="ok"}`)
	onSmallSite(t, s, func(w *world, c *controller) {
		code, out := c.upgrade()
		require.Zero(w.t, code, out)
		require.Equal(w.t, clientsFirst, w.powerTasks(), out)
	})
}

func arbiterSite(nodes int, args ...string) shape {
	arbiter := onStorage("local-lvm", guest.Spec{ID: 200, Type: "lxc", System: "arbiter"})
	return shape{nodes: nodes, pve: nine, arbiter: true, args: args, guests: []placed{arbiter}}
}

func TestScenarioServersThatVote(t *testing.T) {
	for name, s := range map[string]shape{
		"it moves":           arbiterSite(2, "containers=restart_container", "bring_home=moved"),
		"quorum may be lost": arbiterSite(2, "containers=shutdown", "allow_quorum_loss=true"),
		"three votes remain": arbiterSite(4, "containers=leave"),
	} {
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, s, func(w *world, c *controller) {
				code, out := c.upgrade()
				require.Zero(w.t, code, out)
				w.requireAsBefore()
			})
		})
	}
}

func TestServersCloseTheGatesOutsideOfARollingBlock(t *testing.T) {
	s := arbiterSite(2)
	s.guests = append(s.guests, onStorage("san", guest.Spec{ID: 100}))
	s.guests[1].node = "pve2"
	s.more = `
runbook "boot" {
  cluster = cluster.lab
  hosts   = [cluster.lab.pve1]
  task "reboot" "now" {
    mode   = "always"
    guests = ["ct:200"]
  }
}
runbook "empty" {
  cluster = cluster.lab
  hosts   = [cluster.lab.pve1]
  task "drain" "now" { containers = "shutdown" }
}
runbook "drill" {
  cluster = cluster.lab
  task "failover_drill" "now" {
    node    = cluster.lab.pve1
    confirm = "pve1"
    guests  = "lose"
  }
}`
	onSmallSite(t, s, func(w *world, c *controller) {
		site, err := os.ReadFile(w.path("site.hcl"))
		require.NoError(w.t, err)
		declare := func(role string) {
			const head = "cluster \"lab\" {\n"
			w.write("site.hcl", strings.Replace(string(site), head, head+`infrastructure = { 200 = ["`+role+"\"] }\n", 1))
		}
		declare("nas")
		_, out := c.runbook("plan")
		require.Contains(w.t, out, "unknown role")

		declare("guest:100")
		for _, runbook := range []string{"boot", "empty", "drill"} {
			code, out := c.run("plan", runbook, "-i", w.path("site.hcl"))
			require.Equal(w.t, refused, code, out)
			require.Regexp(w.t, `(its\s+vote\s+depends\s+on|QDevice\s+goes\s+down\s+with)\s+ct\s+200`, out)
			require.Contains(w.t, out, "infrastructure:ct200:clients")
		}
	})
}

func TestScenarioTwoNodeKeepsQuorum(t *testing.T) {
	onSmallSite(t, shape{nodes: 2, pve: nine}, func(w *world, c *controller) {
		w.must("pve1", `cd /etc/pve && sed 's/config_version: .*/config_version: 99/; s/provider: .*/&\n  two_node: 1/' corosync.conf >new &&
			mv new corosync.conf && sleep 5`)
		code, out := c.upgrade()
		require.Zero(w.t, code, out)
	})
}

func TestScenarioServersStartAfterAResumeElsewhere(t *testing.T) {
	for name, isTime := range map[string]func(*world) bool{
		"in the drain":  func(w *world) bool { return len(w.lab.Guests().Where(200)) == 0 },
		"in the reboot": func(w *world) bool { return !w.lab.Machine("pve1").Accepting() },
	} {
		t.Run(name, func(t *testing.T) {
			s := nasSite(3)
			onSmallSite(t, s, func(w *world, c *controller) {
				wait := c.start("apply", "rolling_upgrade", "--limit", "pve1", "--arg", s.args[0])
				w.until(func() bool { return isTime(w) })
				c.kill()
				wait()
				w.pass(5 * time.Minute)
				w.controller().expect(done, "resume", "--auto-approve", "-i", w.elsewhere())
				require.Equal(w.t, clientsFirst, w.powerTasks())
				w.requireAsBefore()
			})
		})
	}
}

func TestScenarioServersOfTheNetwork(t *testing.T) {
	for _, policy := range []string{"shutdown", "leave"} {
		s := shape{nodes: 3, pve: nine, more: `defaults "rolling_upgrade" { guests = { 200 = "` + policy + `", 201 = "shutdown" } }`}
		s.hosts = []lab.HostSpec{{Name: "router", Address: "192.0.2.1"}, {Name: "dns", Address: "192.0.2.53"}}
		s.guests = []placed{
			onStorage("local-lvm", guest.Spec{ID: 200, System: "router", OnBoot: true}),
			onStorage("local-lvm", guest.Spec{ID: 201, System: "dns", Type: "lxc"}),
		}
		t.Run(policy, func(t *testing.T) {
			onSmallSite(t, s, func(w *world, c *controller) {
				out := c.applies("rolling_reboot", "--arg", "reboot=always")
				require.Regexp(w.t, `(?s)depends on vm 200.*gateway.*depends on ct 201`, out)
				w.requireAsBefore()

				wait := c.start("maintenance", "pve1")
				w.until(w.has("pve1", "/var/lib/pxrun/handover"))
				w.pass(time.Minute)
				w.lab.Machine("pve1").Reboot()
				w.pass(10 * time.Second)
				c.expect(done, "approve")
				code, _ := wait()
				require.Zero(w.t, code)
				w.requireAsBefore()
			})
		})
	}
}
