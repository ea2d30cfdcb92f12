package rolling_test

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

var mayShutDown = []string{"policy=shutdown", "containers=shutdown"}

// smallSite has guests on pve1 that cannot migrate. Their start order is 103, 101, 102, 100; 104 and 105 are stopped.
func smallSite(nodes int, args ...string) shape {
	s := shape{nodes: nodes, lone: nodes == 1, pve: nine, args: args}
	for _, g := range []guest.Spec{
		{ID: 100, Running: true, OnBoot: true},
		{ID: 101, Running: true, Options: map[string]string{"startup": "order=2,up=20,down=77"}},
		{ID: 102, Running: true, OnBoot: true, Type: "lxc", Options: map[string]string{"startup": "order=10"}},
		{ID: 103, Running: true, OnBoot: true, Options: map[string]string{"startup": "0"}},
		{ID: 104, OnBoot: true},
		{ID: 105, OnBoot: true, Lock: "suspended"},
	} {
		g.Disks = []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}
		s.guests = append(s.guests, placed{node: "pve1", Spec: g, mayStop: true})
	}
	return s
}

func onSmallSite(t *testing.T, s shape, story func(*world, *controller)) {
	t.Helper()
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s, 1)
		defer w.watch.end() // its rules are those of a cluster that keeps its quorum
		story(w, w.controller())
	})
}

var guestTask = regexp.MustCompile(`UPID:pve1:\w+:\w+:(\w+):(?:qm|vz)(start|shutdown|stop):(\d+):`)

// powerTasks lists the starts and shutdowns on pve1 by their time.
func (w *world) powerTasks() string {
	text, _ := w.on("pve1", "cat /var/log/pve/tasks/index /var/log/pve/tasks/active")
	found := guestTask.FindAllStringSubmatch(text, -1)
	slices.SortStableFunc(found, func(a, b []string) int { return cmp.Compare(a[1], b[1]) })
	var tasks, seen []string
	for _, m := range found {
		if !slices.Contains(seen, m[0]) {
			seen, tasks = append(seen, m[0]), append(tasks, m[2]+" "+m[3])
		}
	}
	return strings.Join(tasks, ", ")
}

const onceInOrder = "shutdown 100, shutdown 102, shutdown 101, shutdown 103, start 103, start 101, start 102, start 100"

// requireAsBefore wants exactly the guests running that did, with onboot as it was.
func (w *world) requireAsBefore() {
	w.t.Helper()
	for _, g := range w.shape.guests {
		require.Equal(w.t, g.Running, len(w.lab.Guests().Where(g.ID)) == 1, "whether %d runs", g.ID)
		conf := w.must("pve1", fmt.Sprintf("cat /etc/pve/nodes/*/*/%d.conf", g.ID))
		require.Equal(w.t, g.OnBoot, strings.Contains(conf, "onboot: 1"), "onboot of %d", g.ID)
	}
}

func (w *world) bootID(node string) string {
	return w.must(node, "cat /proc/sys/kernel/random/boot_id")
}

func TestASingleNodeIsUpgraded(t *testing.T) {
	for name, lone := range map[string]bool{"in no cluster": true, "a cluster of one": false} {
		t.Run(name, func(t *testing.T) {
			s := smallSite(1)
			s.lone = lone
			onSmallSite(t, s, func(w *world, c *controller) {
				_, status := c.run("status", "-i", w.path("site.hcl"))
				require.NotRegexp(w.t, `QDevice|does not exist|may fail|loses quorum if|node_join`, status)

				code, out := c.upgrade()
				require.Equal(w.t, refused, code, out)
				require.Equal(w.t, 1, strings.Count(out, "refused: "), out)
				require.Regexp(w.t, `--arg guests='\{( "\d+" = "shutdown",?)+ \}'\n`, out)
				require.NotContains(w.t, out, "QDevice")

				boot := w.bootID("pve1")
				code, out = c.upgrade("--arg", mayShutDown[0], "--arg", mayShutDown[1])
				require.Zero(w.t, code, out)
				require.NotEqual(w.t, boot, w.bootID("pve1"))
				require.Equal(w.t, onceInOrder, w.powerTasks(), out)
				require.NotContains(w.t, out, "went down with")
				w.requireAsBefore()
				require.Empty(w.t, c.pending())
			})
		})
	}
}

func TestASingleNodeThatDoesNotRebootStopsNothing(t *testing.T) {
	for name, args := range map[string][]string{
		"never":         {"reboot=never"},
		"no new kernel": append([]string{`hold=["proxmox-kernel-6.17"]`}, mayShutDown...),
	} {
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, smallSite(1, args...), func(w *world, c *controller) {
				code, out := c.upgrade()
				require.Zero(w.t, code, out)
				require.Contains(w.t, w.must("pve1", "pveversion"), nineNext)
				require.Empty(w.t, w.powerTasks(), out)
				w.requireAsBefore()
			})
		})
	}
}

func TestAGuestThatIgnoresItsShutdownLeavesNoOtherDown(t *testing.T) {
	s := smallSite(1, mayShutDown...)
	s.guests[1].Deaf = true
	onSmallSite(t, s, func(w *world, c *controller) {
		boot := w.bootID("pve1")
		code, out := c.upgrade()
		require.Equal(w.t, partly, code, out)
		require.Contains(w.t, out, "pxrun never forces a stop")
		require.Equal(w.t, boot, w.bootID("pve1"))
		require.Equal(w.t, "shutdown 100, shutdown 102, shutdown 101, start 102, start 100", w.powerTasks(), out)
		w.requireAsBefore()
	})
}

func TestScenarioNoGuestStopsIfItsToolIsBroken(t *testing.T) {
	onSmallSite(t, smallSite(1, mayShutDown...), func(w *world, c *controller) {
		w.breakWithUpdate("pct")
		code, out := c.upgrade()
		require.Equal(w.t, partly, code, out)
		require.Contains(w.t, out, "function:pve1:pct")
		c.expect(done, "apply", "rollback", "--arg", mayShutDown[0], "--arg", mayShutDown[1], "--auto-approve", "-i", w.path("site.hcl"))
		require.Empty(w.t, w.powerTasks(), out)
		w.requireAsBefore()
	})
}

func TestScenarioAGuestThatComesUpAgainIsShutDownAgain(t *testing.T) {
	onSmallSite(t, smallSite(1, mayShutDown...), func(w *world, c *controller) {
		w.must("pve1", "systemd-run sh -c 'until qm status 100 | grep -q stopped; do sleep 2; done; qm start 100'")
		code, out := c.upgrade()
		require.Zero(w.t, code, out)
		require.Equal(w.t, 2, strings.Count(w.powerTasks(), "shutdown 100"), out)
		require.NotContains(w.t, out, "draining it again")
		w.requireAsBefore()
	})
}

// killAtText kills its controller when the output first has a text.
type killAtText struct {
	c    *controller
	text string
	once sync.Once
	next *controller
}

func (k *killAtText) Write(p []byte) (int, error) {
	if regexp.MustCompile(k.text).Match(p) {
		k.once.Do(func() { k.next = k.c.kill() })
	}
	return len(p), nil
}

func TestScenarioASingleNodeIsResumed(t *testing.T) {
	for _, at := range []string{
		`change_started.*drain/ct:102`, `change_done.*drain/vm:103`, `change_done.*onboot/vm:104`, `the node is down`,
		`change_done.*pve1/reboot`, `change_done.*start/vm:101`,
	} {
		t.Run(at, func(t *testing.T) {
			s := smallSite(1, mayShutDown...)
			s.events = true
			onSmallSite(t, s, func(w *world, c *controller) {
				k := &killAtText{c: c, text: at}
				c.tap = k
				_, out := c.upgrade()
				require.NotNil(w.t, k.next, out)
				code, out := k.next.resume()
				require.Zero(w.t, code, out)
				require.Equal(w.t, onceInOrder, w.powerTasks(), out)
				w.requireAsBefore()
				require.Empty(w.t, k.next.pending())
			})
		})
	}
}

func TestScenarioASingleNodeWithHA(t *testing.T) {
	s := smallSite(1, mayShutDown...)
	s.lone, s.guests[1].ha = false, true
	onSmallSite(t, s, func(w *world, c *controller) {
		code, out := c.upgrade()
		require.Zero(w.t, code, out)
		w.requireAsBefore()
		require.NotContains(w.t, w.must("pve1", "cat /etc/pve/ha/resources.cfg"), "ignored")
	})
}

func TestScenarioMaintenanceOfASingleNode(t *testing.T) {
	for _, end := range [][]string{{"resume", "--auto-approve"}, {"release", "pve1"}} {
		t.Run(end[0], func(t *testing.T) {
			s := smallSite(1)
			s.events = true
			onSmallSite(t, s, func(w *world, c *controller) {
				k := &killAtText{c: c, text: `you may reboot it`}
				c.tap = k
				_, out := c.run("maintenance", "pve1", w.path("site.hcl"), "--auto-approve", "--arg", mayShutDown[0], "--arg", mayShutDown[1])
				require.NotNil(w.t, k.next, out)
				require.Equal(w.t, "shutdown 100, shutdown 102, shutdown 101, shutdown 103", w.powerTasks())
				boot := w.bootID("pve1")
				w.must("pve1", "systemd-run --on-active=1 --timer-property=AccuracySec=100ms systemctl reboot")
				for len(w.lab.Guests().Where(103)) == 0 {
					<-w.lab.Ticks()
				}
				require.NotEqual(w.t, boot, w.bootID("pve1"))
				code, out := k.next.asked("done\n", end...)
				require.Zero(w.t, code, out)
				require.Equal(w.t, onceInOrder, w.powerTasks(), out)
				w.requireAsBefore()
			})
		})
	}
}

func TestScenarioMajorUpgradeOfASingleNode(t *testing.T) {
	s := smallSite(1, append([]string{`decided={ console = "at the desk", backups = "tested" }`}, mayShutDown...)...)
	s.pve, s.guests = lastEight, s.guests[:5]
	onSmallSite(t, s, func(w *world, c *controller) {
		code, out := c.upgrade()
		require.Zero(w.t, code, out)
		require.Contains(w.t, w.must("pve1", "pveversion"), firstNine)
		require.Equal(w.t, onceInOrder, w.powerTasks(), out)
		w.requireAsBefore()
	})
}

func TestScenarioTwoNodesWithoutAQDevice(t *testing.T) {
	onSmallSite(t, smallSite(2, mayShutDown...), func(w *world, c *controller) {
		code, out := c.upgrade()
		require.Equal(w.t, refused, code, out)
		require.Contains(w.t, out, "no guest can start")
		require.Contains(w.t, out, "--arg allow_quorum_loss=true")

		code, out = c.upgrade("--arg", "allow_quorum_loss=true")
		require.Regexp(w.t, `What stops .*\n +quorum while a node is down`, out)
		require.Zero(w.t, code, out)
		for _, node := range w.shape.names() {
			require.Contains(w.t, w.must(node, "pveversion"), nineNext)
		}
		require.Equal(w.t, onceInOrder, w.powerTasks(), out)
		w.requireAsBefore()
		require.Empty(w.t, c.pending())
	})
}

func TestTwoNodesWithHAAreRefused(t *testing.T) {
	s := smallSite(2, append([]string{"allow_quorum_loss=true"}, mayShutDown...)...)
	s.guests[1].ha = true
	onSmallSite(t, s, func(w *world, c *controller) {
		code, out := c.upgrade()
		require.Equal(w.t, refused, code, out)
		require.Contains(w.t, out, "HA manages vm:101, so the other node could fence itself")
		require.Empty(w.t, w.powerTasks())
	})
}

// The cluster's lease lasts two minutes, and cannot be renewed without quorum.
func TestScenarioTwoNodesKeepTheLeaseWithoutQuorum(t *testing.T) {
	inWorkshop(t, smallSite(2), func(t *testing.T, w workshop) {
		ended := make(chan string, 1)
		go func() {
			code, out := w.c.run("maintenance", "pve2", w.site, "--auto-approve", "--notify-after", "10m", "--arg", "allow_quorum_loss=true")
			ended <- fmt.Sprintf("exit %d\n%s", code, out)
		}()
		require.Contains(t, <-w.subjects, "the other node has no quorum")
		w.lab.Machine("pve2").PowerOff()
		require.Contains(t, <-w.subjects, "has been in maintenance for 10m")
		require.Equal(t, "555\n", w.must("pve1", "stat -c %a /etc/pve/local"))
		code, out := w.controller().run("approve", "-i", w.site)
		require.Zero(t, code, out)
		w.lab.Machine("pve2").PowerOn()
		require.Contains(t, <-ended, "exit 0\n")
		require.Empty(t, w.powerTasks())
		w.must("pve1", "[ ! -e /etc/pve/priv/pxrun-lease.json ]")
	})
}
