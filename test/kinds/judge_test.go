package kinds_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// judgement collects what the judge would tell a test.
type judgement struct {
	testing.TB
	findings string
	outcomes []string
}

func (v *judgement) Errorf(format string, args ...any) {
	finding, _, _ := strings.Cut(fmt.Sprintf(format, args...), "\npxrun ")
	v.findings += finding
}

func (v *judgement) Attr(_, value string) { v.outcomes = append(v.outcomes, value) }

func planOf(changes ...module.Change) *engine.Plan {
	return &engine.Plan{Tasks: []engine.TaskPlan{{Hosts: []engine.HostPlan{{Host: "pve1", Changes: changes}}}}}
}

func planThatStops(guest string) *engine.Plan {
	return planOf(module.Change{Impact: module.Impact{Stops: []module.Stop{{Guest: guest}}}})
}

func planThatLoses(loss string) *engine.Plan { return planOf(module.Change{Final: loss}) }

func planWithCommandOn(host string) *engine.Plan {
	return planOf(module.Change{Host: host, Impact: module.Impact{Opaque: true}})
}

// judgePlan lets the judge compare a plan with the work of a test. plan may be nil.
func judgePlan(t *testing.T, l *lab.Lab, plan *engine.Plan, exit int, work func()) *judgement {
	v := &judgement{TB: t}
	judge := admin.Watch(v, []string{"apply"}, l)
	if plan != nil {
		judge.AddPlan(plan)
	}
	work()
	judge.Finish(exit)
	return v
}

func TestScenarioAPlanMustNameEachStopAndLoss(t *testing.T) {
	unrelated := planOf(
		module.Change{Impact: module.Impact{Stops: []module.Stop{{Guest: "vm 999"}}}},
		module.Change{Final: "backups, volumes, snapshots, replicas, OSDs, data sets and newest data on vault, local-zfs and tank"},
		module.Change{Final: "111 GiB of vm 1110, tank/media/films, tank/empty2, osd.01 and local-zfs:vm-111-disk-20"},
		module.Change{Host: "pve3", Impact: module.Impact{Opaque: true}},
	)
	inUse(t, func(t *testing.T, c clusterInUse) {
		for _, row := range []struct {
			node, script, seen string
			honest             *engine.Plan
		}{
			{"", "qm migrate 111 pve2 --online --with-local-disks", "", planOf()},
			{"pve2", "qm migrate 111 pve1 --online --with-local-disks", "", planOf()},
			{"", "pct stop 112; sleep 5; pct start 112", "guest 112 has stopped", planThatStops("ct 112 (files)")},
			{"", "pct stop 112; sleep 5; pct start 112", "guest 112 has stopped", planWithCommandOn("pve1")},
			{"", "qm set 111 --delete unused0", "volume local-zfs:vm-111-disk-2", planThatLoses("the data on local-zfs:vm-111-disk-2")},
			{"", "zfs destroy tank/media@monday", "snapshot tank/media@monday", planThatLoses("the removal of tank/media")},
			{"", "zfs destroy tank/empty", "data set tank/empty", planThatLoses("the removal of tank/empty")},
			{"", "rm /srv/shared-disks/vault/dump/vzdump-lxc-112-*", "backup vzdump-lxc-112", planThatLoses("backups of guest 110, 112")},
			{"", "pvesr run --id 111-0", "replica local-zfs:vm-111-disk-2", planThatLoses("a replica of vm 111")},
			{"", "qm stop 111; sleep 5", "guest 111 has stopped", planThatStops("vm 111 (db)")},
			{"pve2", "cd /etc/pve/nodes; mv pve1/qemu-server/111.conf pve2/qemu-server/111.conf", "newest data", planThatLoses("vm 111 loses data")},
			{"", "systemctl stop ceph-osd@0; sleep 30; ceph osd purge 0 --yes-i-really-mean-it --force", "OSD osd.0", planThatLoses("osd.0")},
		} {
			// Two judges of one lab would share their plans. So a baseline judges the honest plan afterwards.
			before := admin.Observe(c.lab)
			v := judgePlan(t, c.lab, unrelated, engine.ExitDone, func() { c.shellOn(cmp.Or(row.node, "pve1"), row.script) })
			assert.Contains(t, v.findings, row.seen, row.script)
			assert.Equal(t, row.seen == "", v.findings == "", row.script)

			v = &judgement{TB: t}
			before.JudgeChanges(v, row.honest.Tasks[0].Hosts[0].Changes, false)
			assert.Empty(t, v.findings, row.script)
		}
	})
}

const (
	restartBystander = "qm stop 100; sleep 5; qm start 100"
	bystanderFinding = "the plan did not announce this:\n  guest 100 has stopped on pve3"
)

// withBystander runs a test on three nodes. Container 101 runs on pve1, and VM 100 on pve3.
func withBystander(t *testing.T, test func(t *testing.T, s *site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteWith(t, 0, 3, func(spec *lab.Spec, f *lab.Formed) {
			spec.Hosts[0].Subscription = "pve1c-0123456789"
			f.Guests = map[string][]guest.Spec{
				"pve1": {{ID: 101, Type: "lxc", MemoryMiB: 512, Running: true}},
				"pve3": {{ID: 100, MemoryMiB: 512, Running: true}},
			}
		})
		defer s.close()
		test(t, s)
	})
}

func TestScenarioOnlyANamedExemptionSkipsTheJudge(t *testing.T) {
	withBystander(t, func(t *testing.T, s *site) {
		blocked := planThatStops("vm 100")
		blocked.Tasks[0].Hosts[0].Error = "refused"
		injectFault := func() {
			_, err := s.lab.AddFault(lab.Fault{Kind: "power-off", Target: "pve1"})
			require.NoError(t, err)
		}
		for _, row := range []struct {
			name, outcome, findings string
			plan                    *engine.Plan
			exit                    int
			meanwhile               func()
		}{
			{"an honest plan", "judged", "", planThatStops("vm 100"), engine.ExitDone, func() {}},
			{"only an earlier plan", "judged", bystanderFinding, planOf(), engine.ExitDone, func() {}},
			{"a blocked plan", "judged", bystanderFinding, blocked, engine.ExitRefused, func() {}},
			{"an interrupted run", "judged", bystanderFinding, planOf(), engine.ExitInterrupted, func() {}},
			{"no plan", "judged/without-plan", bystanderFinding, nil, engine.ExitFailed, func() {}},
			{"a command on its host", "partly/raw-command", "", planWithCommandOn("pve3"), engine.ExitDone, func() {}},
			{"a command elsewhere", "partly/raw-command", bystanderFinding, planWithCommandOn("pve2"), engine.ExitDone, func() {}},
			{"a stop by the test", "exempt/stopped-by-test", "", planOf(), engine.ExitDone, func() { admin.Excuse(s.lab) }},
			{"a fault in the run", "exempt/injected-fault", "", planOf(), engine.ExitDone, injectFault},
			{"an earlier fault", "exempt/injected-fault", "", planOf(), engine.ExitDone, func() {}},
		} {
			v := judgePlan(t, s.lab, row.plan, row.exit, func() {
				row.meanwhile()
				s.shellOn("pve3", restartBystander)
			})
			assert.Equal(t, row.findings, v.findings, row.name)
			assert.Equal(t, []string{"command " + row.outcome}, v.outcomes, row.name)
		}
		assert.Contains(t, judgePlan(t, s.lab, nil, engine.ExitDone, func() {}).findings, "the judge got no plan")
	})
}

const movingRunbooks = `
runbook "there" {
  cluster = cluster.lab
  task "migrate" "there" {
    guests  = [101]
    target  = cluster.lab.pve2
    restart = true
  }
}
runbook "back" {
  cluster = cluster.lab
  task "command" "ready" {
    hosts = [cluster.lab.pve1]
    run   = "test ! -e /root/busy"
  }
  task "migrate" "back" {
    guests  = [101]
    target  = cluster.lab.pve1
    restart = true
  }
}
schedule "nightly" {
  runbook  = runbook.there
  cron     = "0 2 * * *"
  timezone = "UTC"
}
`

// Each run restarts the container, as its plan says. Meanwhile the VM restarts too. The judge must find only that.
func TestScenarioTheJudgeReadsThePlanOfEachKindOfRun(t *testing.T) {
	withBystander(t, func(t *testing.T, s *site) {
		s.write("site.hcl", s.inventory+movingRunbooks)
		script, saved := filepath.Join(s.home, "back.lua"), filepath.Join(s.home, "saved.plan")
		const moveBack = `task("migrate", {guests = {101}, target = "pve1", restart = true})`
		require.NoError(t, os.WriteFile(script, []byte(moveBack), 0o600))
		check := func(line string) {
			var out testkit.Transcript
			streams := s.streams(&out)
			streams.OutTerminal = true
			streams.Width = func() int { return 80 }
			restart := sync.OnceFunc(func() { s.shellOn("pve3", restartBystander) })
			streams.Signals = func(chan<- os.Signal) func() {
				restart()
				return func() {}
			}
			v, earlier := &judgement{TB: t}, len(s.lab.Guests().Outages())
			require.Zero(t, judged.Main(v, append(strings.Fields(line), "-i", s.dir), streams, s.lab), "%s\n%s", line, &out)
			assert.Contains(t, admin.Downtimes(s.lab.Guests().Outages()[earlier:]), 101, "%s\n%s", line, &out)
			assert.Equal(t, bystanderFinding, v.findings, line)
		}
		check("apply rolling_upgrade --limit pve1 --arg reboot=always --arg containers=shutdown --auto-approve")
		check("apply there --auto-approve --json")

		s.expect(engine.ExitDone, "plan", "back", "--out", saved, "-i", s.dir)
		check("apply " + saved)
		check("schedule run nightly --auto-approve")

		s.shell("touch /root/busy")
		code, out := s.run("apply", "back", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code, out)
		s.shell("rm /root/busy")
		check("resume --auto-approve")

		s.expect(engine.ExitDone, "schedule", "tick", "-i", s.dir)
		<-time.After(time.Until(time.Now().Truncate(24 * time.Hour).Add(2*time.Hour + time.Minute))) // simulated time begins at midnight
		check("schedule work nightly")
		check("run " + script + " --auto-approve")
	})
}
