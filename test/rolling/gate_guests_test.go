package rolling_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

const (
	membersGate = "gate \"db\" {\nguests = tag(\"db\")\nscript = \"gate.lua\"\n}\n"
	apartGate   = "gate \"db\" { guests = tag(\"db\") }\n"
	// rejoinTime is how long a restarted member needs until it serves again.
	rejoinTime = 40 * time.Second
)

// recovering closes the gate from the stop of a member until it has rejoined.
func (v service) recovering() {
	v.write("gate.lua", `if host("nas"):read("`+closedFile+`") then retry("a member is rejoining") end pass()`)
}

// stops are the outages that were more than the switch-over of a live migration.
func (v service) stops() []guest.Outage {
	return lists.Filter(v.lab.Guests().Outages(), func(o guest.Outage) bool { return o.Ongoing || o.Duration > time.Second })
}

// rejoin is what the service does by itself, and what the gate sees of it.
func (v service) rejoin() {
	now := v.lab.Clock().Elapsed()
	if slices.ContainsFunc(v.stops(), func(o guest.Outage) bool { return o.Ongoing || now < o.Start+o.Duration+rejoinTime }) {
		v.closeGate()
	} else {
		v.openGate()
	}
}

func (v service) requireOneStopAtATime() {
	v.t.Helper()
	stops := v.stops()
	require.NotEmpty(v.t, stops)
	for i, stop := range stops[1:] {
		earlier := stops[i]
		require.True(v.t, stop.Guest == earlier.Guest || stop.Start >= earlier.Start+earlier.Duration+rejoinTime, "%+v, %+v", earlier, stop)
	}
}

// membersByNode counts the guests of the shape on each node.
func (v service) membersByNode() []int {
	return lists.Map(v.shape.names(), func(node string) int {
		return len(lists.Filter(v.shape.guests, func(g placed) bool { return slices.Contains(v.lab.Guests().Where(g.ID), node) }))
	})
}

func TestScenarioTheGuestsOfAGateStopOneAtATime(t *testing.T) {
	t.Parallel()
	twoOnOne := func(ha bool) shape {
		s := oneMemberEach("lxc")
		s.guests[1].node = "pve1"
		for i := range s.guests {
			s.guests[i].ha = ha
		}
		return s
	}
	wide := oneMemberEach("lxc")
	wide.nodes, wide.out = 5, 2
	const restarts = " --arg containers=restart_container"
	for name, c := range map[string]struct {
		shape shape
		args  string
	}{
		"restarted":              {oneMemberEach("lxc"), restarts},
		"two on one node":        {twoOnOne(false), restarts},
		"two on one node, by HA": {twoOnOne(true), restarts},
		"in a parallel run":      {wide, " --arg containers=shutdown --arg max_unavailable=2"},
	} {
		t.Run(name, func(t *testing.T) {
			c.shape.current = c.shape.nodes
			inService(t, c.shape, membersGate, func(t *testing.T, v service) {
				v.recovering()
				v.beside(v.rejoin, func() { v.succeed("apply rolling_reboot --arg reboot=always --arg soak=0s" + c.args) })
				v.requireOneStopAtATime()
				if !c.shape.guests[0].ha { // HA chooses its own targets
					require.Equal(t, 1, slices.Max(v.membersByNode()))
				}
			})
		})
	}
}

func TestScenarioTheGuestsOfAGateStayApart(t *testing.T) {
	s := oneMemberEach("qemu")
	for i, node := range s.names() {
		other := member(node, 301+i, "qemu")
		other.Tags = nil
		s.guests = append(s.guests, member(node, 204+i, "qemu"), other)
	}
	inService(t, s, apartGate, func(t *testing.T, v service) {
		out := v.succeed("apply rolling_upgrade")
		moved := lists.Filter(s.guests, func(g placed) bool { return v.lab.Guests().Where(g.ID)[0] != g.node })
		require.Regexp(t, fmt.Sprint(len(moved), ` guests? [^.]*\. [^.]*bring_home`), strings.Join(strings.Fields(out), " "))
		v.shape.guests = lists.Filter(s.guests, func(g placed) bool { return g.Tags != nil })
		require.Equal(t, []int{2, 2, 2}, v.membersByNode())
		v.shape.guests = s.guests
		require.Empty(t, v.stops())
	})
}

func TestThePlanWarnsOfTwoShutdownsOnOneNode(t *testing.T) {
	s := oneMemberEach("qemu")
	s.guests[1].node = "pve1"
	inService(t, s, apartGate, func(t *testing.T, v service) {
		plan := []string{"plan", "maintenance", "--arg", "node=pve1", "-i", v.path("site.hcl")}
		require.NotContains(t, v.c.expect(done, plan...), "together")
		require.Contains(t, v.c.expect(done, append(plan, "--arg", `tagged={db="shutdown"}`)...), "together")
	})
}

// logGuests is a script that logs a word, its node and its guests on the witness.
const logGuests = `local ids = ""
for _, g in ipairs(guests) do ids = ids .. g.id .. ":" .. g.status end
host("nas"):run("echo %s " .. self.name .. " " .. ids .. " >>/root/log")`

// scriptedGate logs its scripts on the witness. The after script fails while the witness has the file /root/stuck.
func (v service) scriptedGate(more string) {
	v.write("before.lua", fmt.Sprintf(logGuests, "before"))
	v.write("after.lua", "if host(\"nas\"):read(\"/root/stuck\") then error(\"stuck\") end\n"+fmt.Sprintf(logGuests, "after"))
	v.declare("gate \"db\" {\nguests = tag(\"db\")\nbefore { script = \"before.lua\" }\nafter { script = \"after.lua\" }\n}\n" + more)
}

// takeLog returns the lines of the scripts since the last call.
func (v service) takeLog() string {
	return v.must(witness, "touch /root/log; cat /root/log; rm /root/log")
}

const (
	beforePVE1 = "before pve1 201:running\n"
	afterPVE1  = "after pve1 201:running\n"
)

func oneMember() shape {
	s := oneMemberEach("qemu")
	s.guests = s.guests[:1]
	return s
}

func TestScenarioTheScriptsOfAGateEncloseEachDrain(t *testing.T) {
	s := oneMember()
	s.nodes = 4
	inService(t, s, "", func(t *testing.T, v service) {
		v.write("out.lua", `task("drain", {hosts = "pve1"})`)
		v.scriptedGate("runbook \"out\" {\ncluster = cluster.lab\nscript = \"out.lua\"\n}\n")
		for _, command := range []string{"apply rolling_upgrade", "apply rollback --arg soak=0s"} {
			v.succeed(command + shutsDown + " --limit pve1,pve2,nas")
			require.Equal(t, beforePVE1+afterPVE1, v.takeLog(), command)
		}
		v.succeed("apply out")
		require.Equal(t, beforePVE1, v.takeLog())
		v.succeed("apply release_nodes")
		require.Equal(t, afterPVE1, v.takeLog(), "the guest has migrated, and another run returns the node")
		require.Empty(t, v.c.pending())

		node := v.lab.Guests().Where(201)[0]
		v.succeed("apply retire_node --arg node=" + node)
		require.Equal(t, strings.ReplaceAll(beforePVE1+afterPVE1, "pve1", node), v.takeLog())
		require.Empty(t, v.c.pending())
	})
}

func TestScenarioAGuestThatStartsLateGetsTheScriptsOfItsGate(t *testing.T) {
	t.Parallel()
	const start = `test -e /root/started || { touch /root/started; qm start 202; }`
	for name, arrange := range map[string]func(service){
		"during the drain": func(v service) {
			v.scriptedGate("")
			v.write("before.lua", fmt.Sprintf(logGuests, "before")+fmt.Sprintf("\nself:run(%q)", start))
		},
		"after the drain": func(v service) {
			v.scriptedGate(fmt.Sprintf("hook \"rolling_upgrade\" \"after_drain\" {\ntask \"command\" \"own\" { run = %q }\n}\n", start))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := oneMember()
			s.guests = append(s.guests, member("pve1", 202, "qemu"))
			s.guests[1].Running = false
			inService(t, s, "", func(t *testing.T, v service) {
				arrange(v)
				v.succeed("apply rolling_upgrade --limit pve1,nas" + shutsDown)
				require.Equal(t, beforePVE1+"before pve1 202:running\nafter pve1 201:running202:running\n", v.takeLog())
				require.Empty(t, v.c.pending())
			})
		})
	}
}

func TestScenarioAFailedAfterScriptStaysPending(t *testing.T) {
	t.Parallel()
	const upgrade = "apply rolling_upgrade --limit pve1,nas" + shutsDown
	for name, next := range map[string]string{"resume": "resume", "new run": upgrade, "release": "release --all"} {
		t.Run(name, func(t *testing.T) {
			inService(t, oneMember(), "", func(t *testing.T, v service) {
				v.scriptedGate("")
				v.must(witness, "touch /root/stuck")
				require.Contains(t, v.fail(upgrade), "after.lua:1")
				v.requireAllRun()
				require.Contains(t, v.fail("apply rolling_upgrade --limit pve2,nas"+shutsDown), "pxrun release pve1", "no other node may leave")
				v.fail(next)
				require.NotEmpty(t, v.c.pending())
				v.must(witness, "rm /root/stuck")
				v.succeed(next)
				require.Equal(t, beforePVE1+afterPVE1, v.takeLog())
				require.Empty(t, v.c.pending())
			})
		})
	}
}

func TestScenarioTheNextUpgradeTriesAFailedAfterScriptFirst(t *testing.T) {
	t.Parallel()
	for _, atOnce := range []int{1, 2} {
		t.Run(fmt.Sprint(atOnce), func(t *testing.T) {
			s := oneMember()
			s.nodes, s.out = 2*atOnce+1, atOnce
			inService(t, s, "", func(t *testing.T, v service) {
				upgrade := fmt.Sprint("apply rolling_upgrade --arg max_unavailable=", atOnce, shutsDown)
				v.scriptedGate("")
				v.must(witness, "touch /root/stuck")
				v.fail("apply rolling_upgrade --limit pve1,nas" + shutsDown)
				stopped := v.versions()
				require.Contains(t, v.fail(upgrade), "after.lua:1")
				require.Equal(t, stopped, v.versions(), "no other node may leave")
				v.must(witness, "rm /root/stuck")
				v.succeed(upgrade)
				require.Equal(t, beforePVE1+afterPVE1, v.takeLog())
				require.NotEqual(t, stopped, v.versions())
				require.Empty(t, v.c.pending())
			})
		})
	}
}

func TestScenarioTheHooksOfAnAutomaticRollbackHaveTheUsersLimit(t *testing.T) {
	t.Parallel()
	const hooks = `hook "rolling_upgrade" "before_drain" {
task "command" "cordon" { run = "true" }
}
hook "rolling_upgrade" "after_reboot" {
task "command" "own" { run = "false" }
}
hook "rolling_upgrade" "after_release" {
task "lua" "uncordon" { script = "uncordon.lua" }
}
`
	for limit, log := range map[string]string{"": "pve1\n", " --limit pve1,pve2": ""} {
		t.Run(limit, func(t *testing.T) {
			inService(t, oneMember(), "", func(t *testing.T, v service) {
				v.write("uncordon.lua", `host("nas"):run("echo " .. self.name .. " >>/root/log")`)
				v.declare(hooks)
				v.fail("apply rolling_upgrade --arg on_node_failure=rollback" + startsAtPVE1 + shutsDown + limit)
				require.Equal(t, log, v.takeLog())
			})
		})
	}
}

func TestScenarioAnAutomaticRollbackRunsTheAfterScriptOnce(t *testing.T) {
	inService(t, oneMember(), "", func(t *testing.T, v service) {
		v.scriptedGate("hook \"rolling_upgrade\" \"after_reboot\" {\ntask \"command\" \"own\" { run = \"false\" }\n}\n")
		old := v.versions()
		v.fail("apply rolling_upgrade --arg on_node_failure=rollback" + startsAtPVE1 + shutsDown)
		require.Equal(t, old, v.versions())
		require.Equal(t, beforePVE1+afterPVE1, v.takeLog())
		require.Empty(t, v.c.pending())
	})
}

func TestScenarioARevertedDrainRunsTheAfterScript(t *testing.T) {
	inService(t, oneMember(), "", func(t *testing.T, v service) {
		v.scriptedGate("hook \"rolling_upgrade\" \"after_drain\" {\ntask \"command\" \"own\" { run = \"false\" }\n}\n")
		require.NotContains(t, v.fail(`apply rolling_upgrade --arg canary_nodes=["pve1"]`+shutsDown), "release_nodes\" has no argument")
		require.Equal(t, beforePVE1+afterPVE1, v.takeLog())
		require.Empty(t, v.c.pending())
	})
}
