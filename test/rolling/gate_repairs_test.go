package rolling_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// versions are those of pve-manager on each node.
func (v service) versions() map[string]string {
	all := map[string]string{}
	for _, node := range v.shape.names() {
		all[node] = v.must(node, "dpkg-query -W pve-manager")
	}
	return all
}

const startsAtPVE1 = ` --arg canary_nodes=["pve1"]`

func TestScenarioAGateDoesNotBlockTheWayBack(t *testing.T) {
	t.Parallel()
	const (
		allRun = `for _, g in ipairs(guests) do if g.status ~= "running" then fail(g.name .. " is down") end end pass()`
		hook   = "hook \"rolling_upgrade\" \"after_reboot\" {\ntask \"command\" \"own\" { run = \"test -e /etc/pve/repaired || " + slowFailure + "\" }\n}\n"
	)
	upgrade := "apply rolling_upgrade" + shutsDown + startsAtPVE1
	for name, next := range map[string]string{
		"resume": "resume", "new run": upgrade, "rollback": "apply rollback --arg soak=0s" + shutsDown, "release": "apply release_nodes",
	} {
		t.Run(name, func(t *testing.T) {
			inService(t, oneMemberEach("qemu"), membersGate+hook, func(t *testing.T, v service) {
				v.write("gate.lua", allRun)
				v.c.failInterrupted(strings.Fields(upgrade)...)
				require.Empty(t, v.lab.Guests().Where(201))
				v.must("pve2", "touch /etc/pve/repaired")
				v.succeed(next)
				v.requireAllRun()
			})
		})
	}
}

func TestScenarioAGateDoesNotWaitForAGuestThatADrainKeepsStopped(t *testing.T) {
	s := oneMemberEach("qemu")
	s.nodes, s.current, s.out = 5, 5, 2
	const runbook = "runbook %q {\ncluster = cluster.lab\ntask \"drain\" \"it\" {\nhosts = [%[1]q]\npolicy = \"shutdown\"\n" +
		"tagged = { db = \"shutdown\" }\n}\n}\n"
	for name, gate := range map[string]string{"a script": membersGate, "no script": "gate \"db\" { guests = tag(\"db\") }\n"} {
		t.Run(name, func(t *testing.T) {
			inService(t, s, gate+fmt.Sprintf(runbook, "pve1")+fmt.Sprintf(runbook, "pve2"), func(t *testing.T, v service) {
				v.write("gate.lua", `for _, g in ipairs(guests) do if g.status ~= "running" then retry(g.name .. " is down") end end pass()`)
				v.succeed("apply pve1")
				began := time.Now()
				require.Contains(t, v.fail("apply pve2 --accept maintenance:pve1"), "gate:pve2:db")
				require.Less(t, time.Since(began), time.Minute, "in simulated time")
				require.Len(t, v.lab.Guests().Where(202), 1)
			})
		})
	}
}

// The update closes the gate on pve2, which is not the first node in a rollback's own order.
func TestScenarioTheNodeThatClosedAGateIsRolledBackFirst(t *testing.T) {
	t.Parallel()
	for name, args := range map[string]string{"by a person": "", "automatically": " --arg on_node_failure=rollback"} {
		t.Run(name, func(t *testing.T) {
			inService(t, oneMemberEach("qemu"), membersGate, func(t *testing.T, v service) {
				v.write("gate.lua", `if host("pve2"):query("dpkg-query -W pve-manager"):find("`+nineNext+`", 1, true) then fail("broken") end pass()`)
				old := v.versions()
				v.fail("apply rolling_upgrade" + shutsDown + startsAtPVE1 + args)
				require.NotEqual(t, old["pve1"], v.versions()["pve1"])
				if args == "" {
					v.succeed("apply rollback --arg soak=0s" + shutsDown)
					require.Equal(t, old, v.versions())
				}
				require.Equal(t, old["pve2"], v.versions()["pve2"])
				v.requireAllRun()
			})
		})
	}
}

func TestScenarioAClosedGateHoldsOtherRunbooks(t *testing.T) {
	const blocks = "gate \"agent\" { script = \"gate.lua\" }\nrunbook \"patch\" {\ncluster = cluster.lab\nscript = \"patch.lua\"\n}\n"
	inService(t, shape{nodes: 3, current: 3, pve: nine, out: 1}, blocks, func(t *testing.T, v service) {
		boot := func(node string) string { return v.lab.Machine(node).BootID() }
		patch := func(node string) {
			v.write("patch.lua", fmt.Sprintf(`task("drain", {hosts = %q}) 
task("reboot", {hosts = %[1]q, mode = "always"}) task("release", {hosts = %[1]q})`, node))
		}
		v.write("gate.lua", fmt.Sprintf(`if self.name == "pve1" and not self:read("/etc/pve/repaired") and
  not self:read("/proc/sys/kernel/random/boot_id"):find(%q, 1, true) then fail("the agent is dead") end pass()`, boot("pve1")))
		patch("pve1")
		require.Contains(t, v.fail("apply patch"), "gate:pve1:agent")
		v.must("pve1", "sleep 120")
		before := boot("pve2")
		patch("pve2")
		for _, next := range []string{"apply patch", "apply rolling_reboot --arg reboot=always --limit pve2", "apply patch"} {
			require.Contains(t, v.fail(next), "gate:pve1:agent")
			require.Equal(t, before, boot("pve2"))
		}
		v.must("pve1", "touch /etc/pve/repaired")
		v.succeed("apply patch")
		require.NotEqual(t, before, boot("pve2"))
	})
}

func TestScenarioAFailedCheckHoldsLaterRuns(t *testing.T) {
	t.Parallel()
	const (
		inHook  = "hook \"rolling_upgrade\" %q {\n%s\n}\n"
		gate    = "task \"gate\" \"agent\" { script = \"gate.lua\" }"
		command = "task \"command\" \"agent\" {\nrun = \"test ! -e /etc/pve/broken\"\nread_only = true\n}"
		upgrade = "apply rolling_upgrade --arg drain=auto --arg reboot=never"
	)
	for name, blocks := range map[string]string{
		"a gate block":            "gate \"agent\" { script = \"gate.lua\" }\n",
		"a gate after release":    fmt.Sprintf(inHook, "after_release", gate),
		"a command after release": fmt.Sprintf(inHook, "after_release", command),
		"a gate between nodes":    fmt.Sprintf(inHook, "between_nodes", gate),
	} {
		for _, end := range []string{"passes", "is removed", "is accepted"} {
			t.Run(name+" "+end, func(t *testing.T) {
				inService(t, shape{nodes: 3, current: 3, pve: nine, out: 1}, blocks, func(t *testing.T, v service) {
					v.publishAll("pve-docs=9.9.9")
					v.write("gate.lua", `if self.name == "pve1" and self:read("/etc/pve/broken") and self:query("dpkg-query -W pve-docs"):find("9.9.9") then
  fail("the agent is dead")
end
pass()`)
					isUpgraded := func(node string) bool {
						_, code := v.on(node, "dpkg-query -W pve-docs | grep -q 9.9.9")
						return code == 0
					}
					v.must("pve1", "touch /etc/pve/broken")
					v.fail(upgrade + " --limit pve1")
					require.True(t, isUpgraded("pve1"))
					v.c = v.controller() // Another machine learns of the failure from the nodes.
					for _, limit := range []string{" --limit pve2", "", " --limit pve1", ""} {
						v.fail(upgrade + limit)
					}
					require.False(t, isUpgraded("pve2") || isUpgraded("pve3"))

					last := upgrade
					switch end {
					case "passes":
						v.must("pve1", "rm /etc/pve/broken")
					case "is removed":
						v.declare("")
					default:
						v.must("pve1", "rm /etc/pve/broken")
						v.write("gate.lua", `if self.name == "pve1" then fail("the agent is dead") end pass()`)
						last += " --accept gate:pve1:agent"
					}
					v.succeed(last)
					require.True(t, isUpgraded("pve2") && isUpgraded("pve3"))
				})
			})
		}
	}
}
