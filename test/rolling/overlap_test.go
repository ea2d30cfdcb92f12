package rolling_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// mixedGuests has a container with HA and one without on pve1, and only guests without HA on pve2.
func mixedGuests() shape {
	guests := []placed{member("pve1", 201, "lxc"), member("pve1", 202, "lxc"), member("pve2", 203, "lxc"), member("pve2", 204, "qemu")}
	guests[0].ha = true
	return shape{nodes: 3, current: 3, pve: nine, out: 1, guests: guests, eager: true}
}

const mixedReboot = "apply rolling_reboot --arg reboot=always --arg soak=0s --arg containers=restart_container --arg bring_home=moved"

// events are those of the newest run.
func (c *controller) events() []event.Event {
	store := &journal.Store{Dir: c.state}
	runs, err := store.Newest(1)
	require.NoError(c.w.t, err)
	record, err := store.Load(runs[0].ID)
	require.NoError(c.w.t, err)
	return record.Events
}

// positions returns where in the journal each change has started and ended.
func (v service) positions() (started, ended map[string]int) {
	started, ended = map[string]int{}, map[string]int{}
	for i, e := range v.c.events() {
		switch body := e.Body.(type) {
		case event.ChangeStarted:
			started[body.Change.ID] = i
		case event.ChangeDone:
			ended[body.ID] = i
		}
	}
	return started, ended
}

func TestScenarioGuestsWithoutHAMoveDuringItsRounds(t *testing.T) {
	inService(t, mixedGuests(), "", func(t *testing.T, v service) {
		v.succeed(mixedReboot)
		started, ended := v.positions()
		for move, wait := range map[string]string{
			"pve1/drain/ct:202": "pve1/maintenance", "pve1/home/ct:202": "pve1/leave-maintenance",
			"pve2/drain/ct:203": "pve2/maintenance", "pve2/home/ct:203": "pve2/leave-maintenance",
			"pve2/drain/vm:204": "pve2/maintenance", "pve2/home/vm:204": "pve2/leave-maintenance",
		} {
			assert.Greater(t, started[move], started[wait], move)
			assert.Less(t, started[move], ended[wait], move)
		}
		for _, g := range v.shape.guests {
			assert.Equal(t, []string{g.node}, v.lab.Guests().Where(g.ID))
		}
		for _, node := range []string{"pve1", "pve2"} {
			assert.Less(t, ended[node+"/maintenance"], started[node+"/reboot"])
		}
	})
}

func TestScenarioParallelCountsTheMigrationsOfHA(t *testing.T) {
	s := mixedGuests()
	s.guests = []placed{member("pve1", 201, "qemu"), member("pve1", 202, "qemu"), member("pve1", 203, "qemu")}
	s.guests[0].ha = true
	for parallel, want := range map[string]int{"1": 1, "2": 2, "6": 3} {
		t.Run(parallel, func(t *testing.T) {
			inService(t, s, "", func(t *testing.T, v service) {
				_, err := v.lab.AddFault(lab.Fault{Kind: "slow", Value: "1m", Phase: "migrate:locked", Every: true})
				require.NoError(t, err)
				most, mostWithHA := 0, 0
				countLocks := func() {
					locked, _ := v.on("pve3", "grep -l 'lock: migrate' /etc/pve/nodes/*/qemu-server/*.conf")
					count := strings.Count(locked, ".conf")
					most = max(most, count)
					if strings.Contains(locked, "201.conf") {
						mostWithHA = max(mostWithHA, count)
					}
				}
				v.beside(countLocks, func() { v.succeed(mixedReboot + " --limit pve1 --arg parallel=" + parallel) })
				require.Equal(t, []int{want, want}, []int{most, mostWithHA})
			})
		})
	}
}

// The HA manager gets a rule just before the maintenance, and so chooses another target than the plan.
func TestScenarioNoGuestMovesBeforeHAHasChosenAsPlanned(t *testing.T) {
	inService(t, mixedGuests(), "", func(t *testing.T, v service) {
		var once sync.Once
		for _, node := range v.shape.names() {
			v.lab.Machine(node).BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
				if p.Name() == "ha-manager" && slices.Contains(p.Args(), "enable") {
					once.Do(func() {
						other := map[bool]string{true: "pve3", false: "pve2"}[strings.Contains(v.plannedTarget("ct:201"), "pve2")]
						v.must("pve3", "ha-manager rules add node-affinity late --resources ct:201 --nodes pve1:2,"+other+":1")
					})
				}
				return 0, false
			})
		}
		v.succeed(mixedReboot + " --limit pve1")
		started, ended := v.positions()
		require.Greater(t, started["pve1/drain/ct:202"], ended["pve1/maintenance"])
	})
}

// pxrun migrates a gate's HA container before the maintenance. The HA manager then counts it on its new node.
func TestScenarioHAsTargetsAreForetoldAfterTheContainersOfGates(t *testing.T) {
	const drainOnce = `rolling "nodes" {
  over = ["pve1"]
  task "drain" "out" { containers = "restart_container" }
}`
	vm := func(node string, id, memory int) placed {
		g := member(node, id, "qemu")
		g.Tags = nil
		g.MemoryMiB = memory
		return g
	}
	// pve3 has less free memory than pve2, and in the second case too little for vm 202.
	for name, memory := range map[string]int{"spread": 512, "packed": 8192} {
		t.Run(name, func(t *testing.T) {
			s := mixedGuests()
			s.guests = []placed{member("pve1", 201, "lxc"), vm("pve1", 202, memory), vm("pve2", 203, 512), vm("pve3", 204, 26000)}
			s.guests[0].ha = true
			s.guests[1].ha = true
			inService(t, s, apartGate, func(t *testing.T, v service) {
				v.declare(apartGate + inRunbook(drainOnce))
				v.succeed("apply own")
				require.Contains(t, v.plannedTarget("vm:202"), v.lab.Guests().Where(202)[0])
			})
		})
	}
}

func TestScenarioAGatesNextGuestStopsAfterAStartHasEnded(t *testing.T) {
	inService(t, mixedGuests(), apartGate, func(t *testing.T, v service) {
		const rest = 40 * time.Second
		_, err := v.lab.AddFault(lab.Fault{Kind: "slow", Value: rest.String(), Phase: "guest:running", Every: true})
		require.NoError(t, err)
		v.succeed(mixedReboot + " --limit pve1")
		stops := v.stops()
		require.Len(t, stops, 4)
		for i, stop := range stops[1:] {
			assert.GreaterOrEqual(t, stop.Start, stops[i].Start+stops[i].Duration+rest)
		}
		for _, e := range v.c.events() {
			if d, isDowntime := e.Body.(module.Downtime); isDowntime {
				assert.Greater(t, d.Took, rest, d.Guest)
			}
		}
	})
}

// plannedTarget reads a guest's line in the drain record of pve1.
func (v service) plannedTarget(sid string) string {
	_, entry, _ := strings.Cut(v.must("pve1", "cat /var/lib/pxrun/rolling.json"), sid)
	entry, _, _ = strings.Cut(entry, "}")
	return entry
}

func TestScenarioAReportsDowntimeEndsWhenTheContainerRuns(t *testing.T) {
	inService(t, mixedGuests(), "", func(t *testing.T, v service) {
		v.succeed(mixedReboot + " --limit pve1")
		events := v.c.events()
		labStart := time.Now().Add(-v.lab.Clock().Elapsed())
		for _, id := range []int{201, 202} {
			outages := lists.Filter(v.stops(), func(o guest.Outage) bool { return o.Guest == id })
			reports := lists.Filter(events, func(e event.Event) bool {
				d, isDowntime := e.Body.(module.Downtime)
				return isDowntime && strings.Contains(d.Guest, strconv.Itoa(id))
			})
			require.Len(t, outages, 2)
			require.Len(t, reports, 2)
			for i, o := range outages {
				d := reports[i].Body.(module.Downtime)
				assert.WithinDuration(t, labStart.Add(o.Start+o.Duration), reports[i].Time.Add(-d.Ago), 3*time.Second, d.Guest)
				// The lab's outage begins when the process ends. A container's network is down from the beginning of its shutdown.
				assert.GreaterOrEqual(t, d.Took, o.Duration, d.Guest)
				assert.Less(t, d.Took, o.Duration+7*time.Second, d.Guest)
			}
		}
	})
}

func TestScenarioARunDoesNotRepeatThePlansCheckOfTheNextBoot(t *testing.T) {
	inService(t, mixedGuests(), "", func(t *testing.T, v service) {
		var checks atomic.Int32
		v.lab.Machine("pve3").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if p.Name() == "ifquery" && slices.Contains(p.Args(), "-c") {
				checks.Add(1)
			}
			return 0, false
		})
		v.succeed(mixedReboot + " --limit pve3")
		require.EqualValues(t, 2, checks.Load(), "the plan checks, and the reboot")
	})
}

func TestScenarioHealthIsReadOnceAfterTheBoot(t *testing.T) {
	inService(t, mixedGuests(), "", func(t *testing.T, v service) {
		v.succeed(mixedReboot + " --limit pve3")
		var passed int
		for _, e := range v.c.events() {
			if _, isReading := e.Body.(module.Votes); isReading && strings.HasSuffix(e.Step, "/verify") {
				passed++
			}
		}
		require.Equal(t, 2, passed, "one full reading finds the starting services, and one ends the wait")
	})
}
