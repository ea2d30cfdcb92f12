package rolling_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/test/internal/restarting"
	"github.com/stretchr/testify/require"
)

// restartRow is a runbook that restarts guests of the gate "db".
type restartRow struct {
	shape shape
	// tasks are the runbook's body, and script is the file own.lua.
	tasks, script string
	// restarts is how many guests restart.
	restarts int
	// losesQuorum says that the run isolates a node with running guests. The watch of these tests forbids that, so the gate stays closed.
	losesQuorum bool
}

func inRunbook(tasks string) string {
	return "runbook \"own\" {\ncluster = cluster.lab\n" + tasks + "\n}\n"
}

// underHA is oneMemberEach with HA guests.
func underHA(kind, pve string) shape {
	s := oneMemberEach(kind)
	s.pve = pve
	for i := range s.guests {
		s.guests[i].ha = true
	}
	return s
}

// forEachMember is a task for all three members, whose items run in parallel.
func forEachMember(module, arguments string) string {
	return fmt.Sprintf("task %q \"members\" {\nfor_each = { db201 = 201, db202 = 202, db203 = 203 }\n%s\n}", module, arguments)
}

func moveDisk(id int) string {
	return fmt.Sprintf("task \"move_disk\" \"db%[1]d\" {\nguest = %[1]d\ndisk = \"rootfs\"\nstorage = \"tank\"\nrestart = true\n}\n", id)
}

// neverReady is a gate about which a plan only warns, so that the run must refuse.
const neverReady = `retry("a member is rejoining")`

const resizeMember = "id = each.value\nname = each.key\nrestart = true\n"

// restartRows are named after their module.
func restartRows() map[string]restartRow {
	vms, containers := oneMemberEach("qemu"), oneMemberEach("lxc")
	withPool := containers
	withPool.zfs = true
	onPool := oneMemberEach("qemu")
	onPool.zfs = true
	onPool.guests[0].Disks[0].Storage = "tank"
	untagged := oneMemberEach("qemu")
	for i := range untagged.guests {
		untagged.guests[i].Tags = nil
	}
	const inScript = `script = "own.lua"`
	return map[string]restartRow{
		"vm":        {shape: vms, restarts: 3, tasks: forEachMember("vm", resizeMember+"cores = 3")},
		"container": {shape: containers, restarts: 3, tasks: forEachMember("container", resizeMember+`options = { features = "nesting=1" }`)},
		"migrate": {
			shape: containers, restarts: 2,
			tasks: "task \"migrate\" \"all\" {\nwith_tags = [\"db\"]\ntarget = cluster.lab.pve3\nrestart = true\nparallel = 2\n}",
		},
		"move_disk": {shape: withPool, restarts: 3, tasks: "parallel {\n" + moveDisk(201) + moveDisk(202) + moveDisk(203) + "}"},
		"ha_rule": {
			shape: underHA("lxc", nine), restarts: 1,
			tasks: "task \"ha_rule\" \"moved\" {\ntype = \"node-affinity\"\nnodes = { pve2 = 1 }\nresources = [\"ct:201\"]\n}",
		},
		"ha_group": {
			shape: underHA("lxc", eight), restarts: 1, tasks: "task \"ha_group\" \"moved\" {\nnodes = { pve2 = 1 }\nresources = [\"ct:201\"]\n}",
		},
		"ha_resource": {
			shape: containers, restarts: 1,
			tasks: "task \"ha_resource\" \"stays\" {\nresources = [\"ct:201\"]\nfailback = false\n}\n" +
				"task \"ha_rule\" \"moved\" {\ntype = \"node-affinity\"\nnodes = { pve1 = 1, pve2 = 2 }\nresources = [\"ct:201\"]\n}\n" +
				"task \"ha_resource\" \"moves\" {\nresources = [\"ct:201\"]\nfailback = true\n}",
		},
		"api_object": {
			shape: underHA("lxc", nine), restarts: 1,
			tasks: "task \"api_object\" \"moved\" {\npath = \"/cluster/ha/rules/moved\"\nkey = \"rule\"\n" +
				"values = { type = \"node-affinity\", nodes = \"pve2\", resources = \"ct:201\" }\n}",
		},
		"failover_drill": {
			shape: underHA("qemu", nine), losesQuorum: true,
			tasks: "task \"failover_drill\" \"it\" {\nnode = cluster.lab.pve1\nconfirm = \"pve1\"\n}",
		},
		"lua": {
			shape: vms, restarts: 3, tasks: "task \"lua\" \"each\" {\n" + inScript + "\n}",
			script: `cluster():guest(200 + tonumber(self.name:sub(4))):reboot()`,
		},
		"a task that sets the tag": {shape: untagged, restarts: 3, tasks: forEachMember("vm", resizeMember+"cores = 3\ntags = [\"db\"]")},
		"a script that reboots":    {shape: containers, restarts: 3, tasks: inScript, script: `for id = 201, 203 do cluster():guest(id):reboot() end`},
		"a script that migrates":   {shape: containers, restarts: 1, tasks: inScript, script: `cluster():guest(201):migrate("pve2", {restart = true})`},
		"a script that rolls back": {
			shape: onPool, restarts: 1, tasks: inScript, script: `local g = cluster():guest(201) g:delete_snapshot("old") g:snapshot("old") g:rollback("old", {start = true})`,
		},
	}
}

func TestEachRestartingModuleHasARow(t *testing.T) {
	require.Subset(t, slices.Collect(maps.Keys(restartRows())), restarting.Modules)
}

var acceptFlag = regexp.MustCompile(`--accept '?([^ '\n]+)`)

// acceptAdvised returns the acceptances that a refusal prints.
func acceptAdvised(out string) (flags string) {
	for _, match := range acceptFlag.FindAllStringSubmatch(out, -1) {
		flags += " --accept " + match[1]
	}
	return flags
}

func (row restartRow) inService(t *testing.T, test func(*testing.T, service)) {
	t.Helper()
	row.shape.current = row.shape.nodes
	inService(t, row.shape, membersGate+inRunbook(row.tasks), func(t *testing.T, v service) {
		v.write("own.lua", row.script)
		test(t, v)
	})
}

func TestScenarioAClosedGateHoldsEveryRestart(t *testing.T) {
	t.Parallel()
	for name, row := range restartRows() {
		t.Run(name, func(t *testing.T) {
			row.inService(t, func(t *testing.T, v service) {
				v.closeGate()
				require.Contains(t, acceptAdvised(v.fail("apply own")), "gate:pve1:db")
				require.Empty(t, v.stops())
				if row.losesQuorum {
					return
				}

				v.recovering()
				v.beside(v.rejoin, func() { v.succeed("apply own") })
				require.Len(t, v.stops(), row.restarts)
				v.requireOneStopAtATime()
			})
		})
	}
}

func TestScenarioTheAdvisedCommandRepairsAGatesGuests(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"vm", "migrate"} {
		t.Run(name, func(t *testing.T) {
			row := restartRows()[name]
			row.inService(t, func(t *testing.T, v service) {
				v.closeGate()
				v.succeed("apply own" + acceptAdvised(v.fail("apply own")))
				require.Len(t, v.stops(), row.restarts)
				v.succeed("apply own") // Nothing restarts, so the closed gate is not asked.
			})
		})
	}
}

const createMember = `task "vm" "new" {
  id    = 204
  name  = "db204"
  tags  = ["db"]
  state = "running"
  disk "scsi0" {
    storage = "san"
    size    = "1G"
  }
}
task "lua" "restart" {
  hosts  = ["pve1"]
  script = "own.lua"
}`

func TestScenarioWhatAClosedGateDoesNotHold(t *testing.T) {
	t.Parallel()
	vms := oneMemberEach("qemu")
	for name, row := range map[string]restartRow{
		"a stop and a start": {shape: vms, restarts: 1, tasks: `script = "own.lua"`, script: `local g = cluster():guest(201) g:shutdown() g:start()`},
		"a live migration":   {shape: vms, tasks: "task \"migrate\" \"all\" {\nwith_tags = [\"db\"]\ntarget = cluster.lab.pve3\n}"},
		"a new guest":        {shape: vms, restarts: 1, tasks: createMember, script: `cluster():guest(204):reboot()`},
	} {
		t.Run(name, func(t *testing.T) {
			row.inService(t, func(t *testing.T, v service) {
				v.closeGate()
				v.succeed("apply own")
				require.Len(t, v.stops(), row.restarts)
			})
		})
	}
}

func TestScenarioAResumeKnowsTheGuestsThatItsRunHasCreated(t *testing.T) {
	row := restartRow{shape: oneMemberEach("qemu"), tasks: createMember, script: `self:run("test -e /root/ready") cluster():guest(204):reboot()`}
	row.inService(t, func(t *testing.T, v service) {
		v.closeGate()
		v.fail("apply own")
		v.must("pve1", "touch /root/ready")
		v.succeed("resume")
		require.Len(t, v.stops(), 1)
	})
}

func TestScenarioARestartWaitsForAStartingMember(t *testing.T) {
	row := restartRow{shape: oneMemberEach("qemu"), tasks: forEachMember("vm", resizeMember+"cores = 3\nstate = \"running\"")}
	row.shape.guests[0].Running = false
	row.inService(t, func(t *testing.T, v service) {
		v.write("gate.lua", `for _, g in ipairs(guests) do if g.status ~= "running" then fail(g.name .. " is down") end end pass()`)
		v.succeed("apply own")
		v.requireAllRun()
		require.Len(t, v.stops(), 2)
	})
}

func TestScenarioAResumeStartsTheContainerOfAMovedDisk(t *testing.T) {
	for _, at := range []string{"move rootfs", "start ct 201"} {
		t.Run(at, func(t *testing.T) {
			row := restartRows()["move_disk"]
			row.tasks = moveDisk(201)
			row.inService(t, func(t *testing.T, v service) {
				k := &killAtText{c: v.c, text: "db201: pve1: " + at}
				v.c.tap = k
				v.command("apply own")
				require.NotNil(t, k.next)
				v.c = k.next
				v.succeed("resume")
				v.requireAllRun()
				require.Empty(t, v.c.pending())
			})
		})
	}
}

func TestScenarioADrainAndAScriptRestartInTurn(t *testing.T) {
	const tasks = `parallel {
  task "drain" "out" {
    hosts      = ["pve3"]
    containers = "restart_container"
  }
  task "lua" "reboots" {
    hosts  = ["pve2"]
    script = "own.lua"
  }
}`
	for name, s := range map[string]shape{"by pxrun": oneMemberEach("lxc"), "by HA": underHA("lxc", nine)} {
		t.Run(name, func(t *testing.T) {
			row := restartRow{shape: s, tasks: tasks, script: `for _ = 1, 8 do cluster():guest(202):reboot() end`}
			row.inService(t, func(t *testing.T, v service) {
				if s.guests[0].ha { // Without a rule, pxrun migrates the container itself.
					v.must("pve1", "ha-manager rules add node-affinity home --resources ct:203 --nodes pve3")
				}
				v.declare(apartGate + inRunbook(tasks)) // Without a script, only the turns count.
				v.succeed("apply own")
				stops := v.stops()
				require.Len(t, stops, 9)
				turn := stops[8].Start - stops[7].Start // A reboot keeps its turn for longer than its guest is down.
				for i, stop := range stops[1:] {
					require.GreaterOrEqual(t, stop.Start, stops[i].Start+stops[i].Duration)
					if stops[i].Guest == 202 {
						require.Greater(t, stop.Start-stops[i].Start, turn/2)
					}
				}
			})
		})
	}
}

func TestScenarioOnlyTheLastRestartedGuestIsExempt(t *testing.T) {
	row := restartRow{shape: oneMemberEach("lxc"), tasks: `script = "own.lua"`, script: `cluster():guest(201):reboot()
host("nas"):run("touch ` + closedFile + `")
cluster():guest(201):reboot()
cluster():guest(202):reboot()`}
	row.inService(t, func(t *testing.T, v service) {
		v.fail("apply own")
		require.Equal(t, []int{201, 201}, lists.Map(v.stops(), func(o guest.Outage) int { return o.Guest }))
	})
}

// A gate without a script cannot see that a guest is down, so only the turns keep the restarts apart.
func TestScenarioGuestsWithTwoGatesRestartInTurn(t *testing.T) {
	row := restartRows()["move_disk"]
	row.shape = oneMemberEach("lxc")
	row.shape.zfs = true
	for i, tags := range [][]string{{"a", "b"}, {"b", "c"}, {"c", "a"}} {
		row.shape.guests[i].Tags = tags
	}
	row.inService(t, func(t *testing.T, v service) {
		const gate = "gate %[1]q { guests = tag(%[1]q) }\n"
		v.declare(fmt.Sprintf(gate, "a") + fmt.Sprintf(gate, "b") + fmt.Sprintf(gate, "c") + inRunbook(row.tasks))
		require.Contains(t, v.succeed("apply own"), "the gate b")
		stops := v.stops()
		require.Len(t, stops, 3)
		for i, stop := range stops[1:] {
			require.GreaterOrEqual(t, stop.Start, stops[i].Start+stops[i].Duration)
		}
	})
}

func TestScenarioWhatAnOpenGateRefuses(t *testing.T) {
	t.Parallel()
	const rule = "task \"ha_rule\" \"moved\" {\ntype = \"node-affinity\"\nnodes = { pve3 = 1 }\nresources = [\"ct:201\", \"ct:202\"]\n}"
	t.Run("two restarts at once", func(t *testing.T) {
		restartRow{shape: underHA("lxc", nine), tasks: rule}.inService(t, func(t *testing.T, v service) {
			out := v.fail("apply own")
			require.Regexp(t, `saw:.*201.*202`, out)
			require.Empty(t, v.stops())
			v.succeed("apply own" + acceptAdvised(out))
		})
	})
	t.Run("a restart after a failed one", func(t *testing.T) {
		row := restartRow{
			shape: oneMemberEach("lxc"), tasks: "task \"lua\" \"both\" {\nhosts = [\"pve1\"]\nscript = \"own.lua\"\n}",
			script: `pcall(function() cluster():guest(201):reboot({allow = {"cannot_start"}}) end) cluster():guest(202):reboot()`,
		}
		row.shape.guests[2] = member("pve3", 203, "qemu")
		row.inService(t, func(t *testing.T, v service) {
			v.must("pve1", "echo 'hookscript: local:snippets/missing' >>/etc/pve/lxc/201.conf")
			out := v.fail("apply own")
			require.Contains(t, acceptAdvised(out), "gate:pve2:db")
			require.NotContains(t, out, "nothing was changed")
			require.False(t, slices.ContainsFunc(v.stops(), func(o guest.Outage) bool { return o.Guest == 202 }))
		})
	})
	t.Run("a gate with an error", func(t *testing.T) {
		restartRows()["vm"].inService(t, func(t *testing.T, v service) {
			v.write("gate.lua", "pass(")
			code, _ := v.command("apply own")
			require.NotEqual(t, done, code)
			require.Empty(t, v.stops())
		})
	})
}

func TestScenarioADrillAsksTheGatesOfItsNode(t *testing.T) {
	row := restartRows()["failover_drill"]
	row.inService(t, func(t *testing.T, v service) {
		v.declare("gate \"service\" { script = \"gate.lua\" }\n" + inRunbook(row.tasks))
		v.closeGate()
		require.Contains(t, acceptAdvised(v.fail("apply own")), "gate:pve1:service")
		require.Empty(t, v.stops())
	})
}

func TestScenarioALimitDoesNotSkipAGate(t *testing.T) {
	restartRows()["ha_rule"].inService(t, func(t *testing.T, v service) {
		v.closeGate()
		require.Contains(t, acceptAdvised(v.fail("apply own --limit pve3,nas")), "gate:pve3:db")
		require.Empty(t, v.stops())
	})
}

func TestScenarioAFailedTaskGivesUpItsTurn(t *testing.T) {
	row := restartRows()["move_disk"]
	row.tasks = strings.ReplaceAll(row.tasks, "restart = true", "restart = true\ntimeout = \"1h\"") // ends a wait for a lost turn
	row.inService(t, func(t *testing.T, v service) {
		for _, node := range v.shape.names() {
			_, err := v.lab.AddFault(lab.Fault{Kind: "fail", Target: node, Match: "pct move-volume"})
			require.NoError(t, err)
		}
		began := time.Now()
		v.fail("apply own")
		require.Len(t, v.stops(), 1)
		require.Less(t, time.Since(began), time.Hour)
	})
}

func TestScenarioARefusedStopLeavesNothingToRevert(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"move_disk", "failover_drill"} {
		t.Run(name, func(t *testing.T) {
			restartRows()[name].inService(t, func(t *testing.T, v service) {
				v.write("gate.lua", neverReady)
				v.fail("apply own")
				require.Empty(t, v.stops())
				require.Empty(t, v.c.pending())
			})
		})
	}
}

func TestScenarioAGateGuardsAContainerThatFollows(t *testing.T) {
	row := restartRow{shape: underHA("lxc", nine), tasks: "task \"migrate\" \"vm\" {\nguests = [202]\ntarget = cluster.lab.pve3\nrestart = true\n}"}
	row.shape.guests[1] = member("pve1", 202, "qemu")
	row.shape.guests[1].ha = true
	row.inService(t, func(t *testing.T, v service) {
		v.must("pve1", "ha-manager rules add resource-affinity together --affinity positive --resources ct:201,vm:202")
		v.write("gate.lua", neverReady)
		v.fail("apply own")
		require.Empty(t, v.stops())
	})
}

func TestScenarioAGateReadsEachNodeOnce(t *testing.T) {
	inService(t, oneMemberEach("qemu"), apartGate, func(t *testing.T, v service) {
		countCommands := func(stopped int) int {
			for id := 1000; id < 1000+stopped; id++ {
				v.must("pve1", fmt.Sprintf(`printf 'memory: 16\ntags: db\n' >/etc/pve/qemu-server/%d.conf`, id))
			}
			code, out := v.c.run("plan", "rolling_reboot", "--arg", "reboot=always", "-vv", "-i", v.path("site.hcl"))
			require.Equal(t, done, code, out)
			return strings.Count(out, " $ ")
		}
		few := countCommands(1)
		require.Less(t, countCommands(30), few+30)
	})
}
