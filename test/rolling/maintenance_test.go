package rolling_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// workshop is a cluster whose node pve1 gets manual work.
type workshop struct {
	*world
	c        *controller
	site     string
	subjects chan string
}

func inWorkshop(t *testing.T, s shape, story func(*testing.T, workshop)) {
	t.Helper()
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s.current = 0 // guests do not return to an older node
		s.more += `
secret "pager" { file = "pager" }
notify "pager" { url = secret.pager }
`
		w := newWorld(t, s, 1)
		w.write("pager", "generic://localhost/pager")
		defer func() {
			breaches := w.watch.end()
			if s.nodes == 2 && !s.arbiter { // they cannot keep quorum
				breaches = slices.DeleteFunc(breaches, func(b string) bool { return strings.Contains(b, "quor") })
			}
			require.Empty(t, breaches)
		}()
		shop := workshop{w, w.controller(), w.path("site.hcl"), make(chan string, 100)}
		shop.c.send = func(_ context.Context, _ secret.String, subject, _ string) error {
			shop.subjects <- subject
			return nil
		}
		story(t, shop)
	})
}

func (w workshop) command(node string) []string {
	return []string{"maintenance", node, w.site, "--auto-approve", "--arg", "containers=restart_container", "--notify-after", "3m"}
}

// handOver returns when pve1 is handed over. The channel gets the command's exit code and output.
func (w workshop) handOver(typed string) <-chan string {
	ended := make(chan string, 1)
	go func() {
		code, out := w.c.asked(typed, w.command("pve1")...)
		ended <- fmt.Sprintf("exit %d\n%s", code, out)
	}()
	select {
	case subject := <-w.subjects:
		require.Contains(w.t, subject, "pve1 is empty and the cluster tolerates losing it")
	case out := <-ended:
		require.Fail(w.t, "it did not wait", out)
	}
	w.requireOut()
	return ended
}

func (w workshop) requireOut() {
	for id := 100; id <= 102; id++ {
		require.Len(w.t, w.lab.Guests().Where(id), 1)
		require.NotContains(w.t, w.lab.Guests().Where(id), "pve1")
	}
}

func (w workshop) requireBack() {
	boots := map[int]int{}
	for _, g := range w.lab.Guests().List()[:3] {
		require.Equal(w.t, []string{"pve1"}, g.Runs)
		boots[g.ID] = g.Boots
	}
	require.Equal(w.t, map[int]int{100: 1, 101: 1, 102: 3}, boots, "only the container restarts")
	require.Empty(w.t, w.c.pending())
	w.must("pve1", "[ ! -e /var/lib/pxrun/handover ]")
}

func TestScenarioMaintenanceWithoutPower(t *testing.T) {
	inWorkshop(t, three(withCeph), func(t *testing.T, w workshop) {
		ended := w.handOver("y\n") // neither a stray answer nor the end of input returns the node
		w.lab.Machine("pve1").PowerOff()
		require.Contains(t, <-w.subjects, "pve1 has been in maintenance for 3m")
		require.Contains(t, <-w.subjects, "pve1 has been in maintenance for 6m")
		w.requireOut()
		_, status := w.controller().run("status", "-i", w.site)
		require.Contains(t, status, "pve1 is down for maintenance")
		require.NotRegexp(t, "check (its|the node's) power", status)
		require.NotContains(t, status, "node-maintenance disable pve1, if")

		code, out := w.controller().run("approve", "-i", w.site)
		require.Zero(t, code, out)
		require.Contains(t, out, "verifies pve1 and returns it to service")
		w.lab.Machine("pve1").PowerOn()
		require.Contains(t, <-ended, "exit 0\n")
		w.requireBack()
	})
}

func TestScenarioMaintenanceOutlivesItsRun(t *testing.T) {
	inWorkshop(t, three(noHA), func(t *testing.T, w workshop) {
		ended := w.handOver("")
		w.c.interrupt()
		require.Contains(t, <-ended, "exit 130\n")
		for _, other := range [][]string{
			{"apply", "rolling_upgrade", w.site, "--auto-approve", "--arg", "containers=restart_container"},
			{"apply", "release_nodes", w.site, "--auto-approve"},
			w.command("pve2"),
		} {
			code, out := w.controller().run(other...)
			require.Equal(t, refused, code, out)
			require.Contains(t, out, "has reserved the node for manual work")
		}
		w.requireOut()

		code, out := w.c.asked("done\n", "resume", "--auto-approve")
		require.Zero(t, code, out)
		require.Contains(t, out, `Type "done"`)
		w.requireBack()
	})
}

func TestScenarioAReleaseDoesNotEndManualWork(t *testing.T) {
	for _, end := range []string{"repaired", "dead"} {
		t.Run(end, func(t *testing.T) {
			inWorkshop(t, three(withCeph), func(t *testing.T, w workshop) {
				ended := w.handOver("")
				w.c.interrupt()
				require.Contains(t, <-ended, "exit 130\n")
				require.Contains(t, w.c.expect(refused, "release", "--all"), "reserved the node for manual work")
				w.requireOut()
				if end == "repaired" {
					w.c.expect(done, "release", "pve1")
					w.requireBack()
					return
				}
				w.lab.Machine("pve1").PowerOff()
				w.must("pve2", "sleep 60")
				require.Contains(t, w.c.expect(refused, "release", "pve1"), "--allow-unfinished pve1")
				require.Contains(t, w.must("pve2", "ceph osd dump -f json"), "noout")
				_, out := w.c.run("release", "pve1", "--allow-unfinished", "pve1")
				require.NotContains(t, w.must("pve2", "ceph osd dump -f json"), "noout", out)
			})
		})
	}
}

func TestScenarioMaintenanceIsTakenOver(t *testing.T) {
	inWorkshop(t, three(), func(t *testing.T, w workshop) {
		ended := w.handOver("")
		require.Contains(t, <-w.subjects, "has been in maintenance for")
		code, out := w.controller().run("approve", "--reject", "-i", w.site)
		require.Zero(t, code, out)
		require.Contains(t, <-ended, "the node stays out of service")
		w.requireOut()

		code, out = w.c.asked("done\n", w.command("pve1")...)
		require.Zero(t, code, out)
		w.requireBack()
	})
}

func TestScenarioMaintenanceChecksAgainAfterTheDrain(t *testing.T) {
	s := three(noHA)
	s.more = `hook "maintenance" "after_drain" {
  task "command" "surprise" { run = "qm create 150 --memory 512 && qm start 150" }
}`
	inWorkshop(t, s, func(t *testing.T, w workshop) {
		code, out := w.c.asked("done\n", w.command("pve1")...)
		require.NotZero(t, code, out)
		require.Contains(t, out, "hand over pve1")
		require.NotContains(t, out, "power it off")
		w.requireBack()
	})
}

func TestScenarioMaintenanceWithADeadDisk(t *testing.T) {
	for name, wait := range map[string]string{"in": "sleep 30", "out": "sleep 30; ceph osd out 0; sleep 30"} {
		t.Run(name, func(t *testing.T) {
			inWorkshop(t, three(withCeph), func(t *testing.T, w workshop) {
				_, err := w.lab.AddFault(lab.Fault{Kind: "osd-down", Value: "0"})
				require.NoError(t, err)
				w.must("pve2", wait)
				other := w.c.expect(refused, "plan", "maintenance", "--arg", "node=pve2", "-i", w.site)
				require.Contains(t, other, "pxrun apply replace_osd --arg osd=0")

				ended := w.handOver("")
				w.lab.Machine("pve1").PowerOff()
				w.must("pve2", "sleep 60")
				w.controller().expect(done, "approve", "-i", w.site)
				w.lab.Machine("pve1").PowerOn()
				require.Contains(t, <-ended, "exit 0\n")
				w.requireBack()
				require.NotContains(t, w.must("pve2", "ceph osd dump -f json"), "noout")
			})
		})
	}
}
