package kinds_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

func TestScenarioTasksThatInterruptGuests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := new(rack).build(t, 3, 1)
		defer h.close()
		plan := func(code int, tasks string, flags ...string) string {
			t.Helper()
			h.declare(tasks)
			return h.expect(code, append([]string{"plan", "site", "-i", h.dir}, flags...)...)
		}
		stopsOf := func(tasks string, flags ...string) string {
			t.Helper()
			_, stops, _ := strings.Cut(plan(0, tasks, flags...), "What stops")
			return strings.Join(strings.Fields(stops), " ")
		}
		service := func(name, state string) string {
			return task("service", "s", fmt.Sprintf("name = %q", name), fmt.Sprintf("state = %q", state))
		}
		plan(0, service("networking", "restarted")) // no guest runs yet

		h.shellOn("pve1", "qm create 100 --name web --memory 256 && qm start 100")
		h.shellOn("pve2", "qm create 101 --name db --memory 256 --scsi0 vm:1 && qm start 101 && qm create 102 --scsi0 vm:1")
		plan(0, service("ceph-mon@pve1", "stopped"))
		h.shellOn("pve3", "systemctl stop ceph-mon@pve3; sleep 20")
		for _, c := range []struct{ name, state, subject, stops, keeps string }{
			{"networking", "restarted", "networking.service", "vm 100 (web)", "vm 101"},
			{"ceph-osd.target", "restarted", "ceph-osd.target", "vm 101 (db)", "vm 100"},
			{"ceph-mon@pve1", "stopped", "ceph-mon-pve1.service", "vm 101 (db)", "vm 102"},
		} {
			problem := "essential:pve1:" + c.subject
			require.Contains(t, plan(engine.ExitRefused, service(c.name, c.state)), problem)
			stops := stopsOf(service(c.name, c.state), "--accept", problem)
			require.Contains(t, stops, c.stops)
			require.NotContains(t, stops, c.keeps)
		}
		h.shellOn("pve3", "systemctl start ceph-mon@pve3; sleep 20")
		plan(0, service("ceph-mon@pve1", "started"))
		plan(0, service("pveproxy", "restarted"))

		removal := task("package", "p", `names = ["ceph-osd"]`, `state = "absent"`)
		require.Contains(t, plan(engine.ExitRefused, removal), "essential:pve1:ceph-osd")
		plan(0, removal, "--accept", "essential:pve1:ceph-osd")

		require.Contains(t, stopsOf(task("reboot", "r", `mode = "always"`, `guests = ["vm:100", "vm:101"]`)), "vm 100 (web) for")
		require.Contains(t, stopsOf(taskOf("ceph_flag", "f", `flag = "pause"`)), "vm 101 (db) for")

		// With three nodes, the pool would accept no write.
		require.Contains(t, plan(engine.ExitRefused, taskOf("ceph_pool", "vm", "size = 4", "min_size = 4")), "min_size")
		plan(0, taskOf("ceph_pool", "vm", "min_size = 3"))
		require.Contains(t, stopsOf(taskOf("ceph_pool", "vm", "size = 2", `lower = ["size"]`)), "redundancy in pool vm")

		// The advised way works.
		onPve1 := `hosts = ["pve1"]`
		h.declare(taskOf("drain", "d", onPve1) + service("networking", "restarted") + taskOf("release", "r", onPve1))
		h.apply(0, "site")
		h.shellOn("pve1", "qm create 103 --memory 256 && qm start 103")
		h.declare("rolling \"nodes\" {\nover = [cluster.lab.pve1]\n" + taskOf("drain", "d") +
			taskOf("service", "s", `name = "networking"`, `state = "restarted"`) + taskOf("release", "r") + "}")
		h.apply(0, "site")
	})
}
