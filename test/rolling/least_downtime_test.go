package rolling_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// TestScenarioAutoTakesTheLeastDowntime upgrades each drawn site three times, and compares the downtimes that the lab has measured.
// For more sites:
//
//	go test ./test/rolling -run TestScenarioAutoTakesTheLeastDowntime -mixes 50
func TestScenarioAutoTakesTheLeastDowntime(t *testing.T) {
	eachSeed(t, 2, func(t *testing.T, seed uint64) {
		s := drawDowntimeSite(rand.New(rand.NewPCG(seed, 0)))
		auto := measureDowntimes(t, s, "policy=auto", "containers=auto")
		shutdown := measureDowntimes(t, s, "policy=shutdown", "containers=shutdown")
		restart := measureDowntimes(t, s, "policy=migrate_with_disks", "containers=restart_container", `tagged={"held"="shutdown"}`)
		t.Log(s.nodes, "nodes", s.args, s.updates)
		for _, g := range s.guests {
			least := min(shutdown[g.ID], restart[g.ID])
			if g.ha { // The design's exception: auto does not take a guest from HA.
				least = restart[g.ID]
			}
			t.Logf("%s on %s, %v, HA %t: auto %s, shutdown %s, restart %s", g.sid(), g.node, g.Disks, g.ha, auto[g.ID], shutdown[g.ID], restart[g.ID])
			if auto[g.ID] > 2*least {
				t.Errorf("%s was down for %s, where %s would do", g.sid(), auto[g.ID], least)
			}
		}
	})
}

// drawDowntimeSite draws servers, which take minutes to boot, with guests whose disks take from seconds to many minutes to copy.
func drawDowntimeSite(r *rand.Rand) shape {
	s := shape{nodes: 2 + r.IntN(2), pve: nine, bootTime: 4 * time.Minute}
	s.arbiter = s.nodes == 2
	s.args = []string{"soak=0s", "drain=auto", "bring_home=" + []string{"never", "moved", "moved", "balanced"}[r.IntN(4)]}
	s.updates = [][]string{{"kernel"}, {"kernel"}, {"kernel"}, {"pve-cluster=9.1.99"}}[r.IntN(4)]
	usesHA := r.IntN(2) == 0
	s.master = anyNode(r, s)
	for i := range 3 + r.IntN(3) {
		disk := guest.Disk{Storage: "local-lvm", SizeGiB: 1 << r.IntN(7)}
		disk.SizeGiB += r.IntN(disk.SizeGiB)
		g := placed{node: anyNode(r, s), Spec: guest.Spec{ID: 100 + i, Type: "lxc", Running: true, MemoryMiB: 512}, mayStop: true}
		switch kind := r.IntN(8); {
		case i == 0: // Each site has a container near the size from which a shutdown is shorter, or above it.
			disk.SizeGiB = 24 + r.IntN(160)
		case kind == 0:
			g.Type, disk.SizeGiB = "qemu", 4
		case kind == 1:
			g.Snapshots, g.Tags = []string{"before"}, []string{"held"}
		case kind <= 3:
			disk.Storage, g.ha = "san", usesHA
		}
		g.Disks = []guest.Disk{disk}
		s.guests = append(s.guests, g)
	}
	return s
}

// measureDowntimes upgrades a new lab, and returns for how long each guest did not run.
func measureDowntimes(t *testing.T, s shape, policies ...string) (downtimes map[int]time.Duration) {
	s.args = slices.Concat(s.args, policies)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s, 1)
		w.watch.end() // it wants nodes empty
		code, out := w.controller().upgrade()
		require.Equal(t, done, code, out)
		w.requireAsBefore()
		downtimes = admin.Downtimes(w.lab.Guests().Outages())
	})
	return downtimes
}

const autoDefaults = `
defaults "rolling_upgrade" {
  drain      = "auto"
  policy     = "auto"
  containers = "auto"
  bring_home = "moved"
  soak       = "0s"
}
hook "rolling_upgrade" "before_upgrade" {
  task "command" "before" { run = "test ! -e /root/before || sh /root/before" }
}
hook "rolling_upgrade" "after_upgrade" {
  task "command" "after" { run = "test ! -e /root/after || sh /root/after" }
}`

func localContainer(id int, node string, gibs int) placed {
	disks := []guest.Disk{{Storage: "local-lvm", SizeGiB: gibs}}
	return placed{node: node, Spec: guest.Spec{ID: id, Type: "lxc", Running: true, Disks: disks}, mayStop: true}
}

// twoContainers has a large container (100) and a small one (101) on pve1.
func twoContainers() shape {
	guests := []placed{localContainer(100, "pve1", 50), localContainer(101, "pve1", 1)}
	return shape{nodes: 3, pve: nine, updates: []string{"kernel"}, guests: guests, more: autoDefaults}
}

// startsDuring returns how often each guest was started while do ran: once if it stayed, and twice if it migrated and returned.
func (w *world) startsDuring(do func()) map[int]int {
	before := w.countBoots()
	do()
	starts := w.countBoots()
	for id := range starts {
		starts[id] -= before[id]
	}
	return starts
}

func TestScenarioALargeContainerStaysInEachRunbook(t *testing.T) {
	onSmallSite(t, twoContainers(), func(w *world, c *controller) {
		for _, runbook := range []string{"rolling_upgrade", "rollback --arg bring_home=moved", "rolling_reboot --arg reboot=always --arg bring_home=moved"} {
			starts := w.startsDuring(func() { c.expectLine(done, "apply --auto-approve --limit pve1 "+runbook) })
			require.Equal(w.t, map[int]int{100: 1, 101: 2}, starts, runbook)
			w.requireOnFirstNode(100, 101)
		}
	})
}

func TestScenarioAContainerStaysIfTheDownloadRulesOutAReboot(t *testing.T) {
	s := twoContainers()
	s.updates, s.guests[0].Disks[0].SizeGiB = []string{"pve-docs=9.9.1"}, 20
	onSmallSite(t, s, func(w *world, c *controller) {
		starts := w.startsDuring(func() { c.expectLine(done, "apply rolling_upgrade --auto-approve --limit pve1 --arg drain=always") })
		require.Equal(w.t, map[int]int{100: 1, 101: 2}, starts)
	})
}

func TestScenarioAContainerThatCannotStartDoesNotStay(t *testing.T) {
	s := twoContainers()
	s.guests[0].Options = map[string]string{"hookscript": "local:snippets/gone.sh"}
	onSmallSite(t, s, func(w *world, c *controller) {
		out := c.expectLine(done, "plan rolling_upgrade --json")
		require.NotContains(w.t, out, `"slow_to_migrate"`)
		w.must("pve1", "pct set 100 --delete hookscript")
		require.Contains(w.t, c.expectLine(done, "plan rolling_upgrade --json"), `"slow_to_migrate"`)
	})
}

func TestScenarioAResumeKeepsWhichContainersStay(t *testing.T) {
	failOnAnotherNode := func(w *world, c *controller) {
		w.must("pve2", "echo 'rm /root/after; false' >/root/after")
		c.expectLine(partly, `apply rolling_upgrade --auto-approve --limit pve1,pve2 --arg canary_nodes=["pve2"]`)
	}
	t.Run("on another machine, although a container has grown", func(t *testing.T) {
		onSmallSite(t, twoContainers(), func(w *world, c *controller) {
			failOnAnotherNode(w, c)
			w.must("pve1", "pct resize 101 rootfs 50G")
			starts := w.startsDuring(func() { w.controller().expectLine(done, "resume --auto-approve") })
			require.Equal(w.t, map[int]int{100: 1, 101: 2}, starts)
		})
	})
	t.Run("of a release under which all containers migrated", func(t *testing.T) {
		onSmallSite(t, twoContainers(), func(w *world, c *controller) {
			failOnAnotherNode(w, c)
			journals, err := filepath.Glob(filepath.Join(c.state, "runs", "*", "journal.jsonl"))
			require.NoError(w.t, err)
			text, err := os.ReadFile(journals[0])
			require.NoError(w.t, err)
			require.NoError(w.t, os.WriteFile(journals[0], bytes.ReplaceAll(text, []byte("container_stays"), []byte("an_unknown_kind")), 0o600))
			starts := w.startsDuring(func() { c.expectLine(done, "resume --auto-approve") })
			require.Equal(w.t, map[int]int{100: 2, 101: 2}, starts)
		})
	})
}

// unarmedSite gets an update of pve-cluster. HA has its master and a VM on pve1. On pve3 are a VM that cannot migrate (200), a container (201),
// and a stopped VM (202).
func unarmedSite() shape {
	shared, local := []guest.Disk{{Storage: "san", SizeGiB: 1}}, []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}
	return shape{nodes: 3, pve: nine, updates: []string{"pve-cluster=9.1.99"}, master: "pve1", more: autoDefaults, guests: []placed{
		{node: "pve1", Spec: guest.Spec{ID: 100, Running: true, Disks: shared}, ha: true},
		{node: "pve3", Spec: guest.Spec{ID: 200, Running: true, Disks: local, Snapshots: []string{"before"}}, mayStop: true},
		localContainer(201, "pve3", 1),
		{node: "pve3", Spec: guest.Spec{ID: 202, Disks: local}},
	}}
}

func TestScenarioGuestsKeepRunningWithoutAnArmedWatchdog(t *testing.T) {
	const all, one, resume = "apply rolling_upgrade --auto-approve", "apply rolling_upgrade --auto-approve --limit pve3", "resume --auto-approve"
	type step struct {
		line string
		code int
	}
	for name, c := range map[string]struct {
		before, after string // scripts for pve3
		commands      []step
		held, moved   int // starts of 200 and 201
	}{
		"all nodes": {commands: []step{{all, done}}},
		"a reboot turns out to be due": {
			after: "touch /var/lib/dpkg/info/amd64-microcode.list", commands: []step{{one, done}},
		},
		"resumed before the installation": {
			before: "rm /root/before; false", commands: []step{{one, partly}, {resume, done}},
		},
		"resumed after the installation": {
			after: "rm /root/after; false", commands: []step{{one, partly}, {resume, done}},
		},
		"rolled back": {commands: []step{{one, done}, {"apply rollback --auto-approve --arg drain=auto", done}}},
		"armed after the drain": {
			before: "ha-manager add vm:202 --state stopped", commands: []step{{one, done}}, held: 1, moved: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, unarmedSite(), func(w *world, pxrun *controller) {
				w.must("pve3", fmt.Sprintf("echo '%s' >/root/before; echo '%s' >/root/after", c.before, c.after))
				boot := w.bootID("pve3")
				starts := w.startsDuring(func() {
					for _, step := range c.commands {
						pxrun.expectLine(step.code, step.line)
					}
				})
				require.Equal(w.t, map[int]int{100: 0, 200: c.held, 201: c.moved, 202: 0}, starts)
				require.Equal(w.t, boot, w.bootID("pve3"))
				require.Empty(w.t, pxrun.pending())
				w.requireAsBefore()
			})
		})
	}
}
