package programs_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

func onFirstHost(tasks string) string {
	return "runbook \"site\" {\nhosts = \"web1\"\n" + tasks + "\n}\n"
}

func TestAResumeChecksItsGuests(t *testing.T) {
	const recreate = "qm destroy 402 && qm create 402 --name same --tags scratch"
	for name, c := range map[string]struct {
		own, other string
		refused    bool
	}{
		"unrelated edit":      {"true", "qm set 402 --name renamed --memory 1024", false},
		"replaced":            {"true", recreate, true},
		"untagged":            {"true", "qm set 402 --tags prod", true},
		"started":             {"true", "qm start 402", true},
		"replaced by the run": {recreate, "true", false},
		"untagged by the run": {"qm set 402 --tags prod", "true", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, _, inventory := cluster{name: "lab"}.start(t)
				s.shell("pve1", "qm create 402 --name same --tags scratch")
				s.write("site.hcl", inventory)
				s.write("s.lua", `local g = cluster():guests({tag = "scratch", status = "stopped"})[1]
assert(#list.keys(g) == 12)
g.host:run("`+c.own+`")
g.host:run("rm /root/ready")
g.host:run("qm set " .. g.id .. " --description reached")`)
				state := t.TempDir()
				first := s.pxrun(state, "run", s.path("s.lua"), "-i", s.path("site.hcl"), "--auto-approve")
				require.NotZero(t, first.exit)
				s.shell("pve1", "touch /root/ready && "+c.other)
				resume := func() int { return s.pxrun(state, "resume", first.events[0].Run, "--auto-approve").exit }
				if !c.refused {
					require.Zero(t, resume())
					require.Contains(t, s.shell("pve1", "qm config 402"), "reached")
					return
				}
				require.NotZero(t, resume())
				require.NotZero(t, resume(), "a refusal must not become the new baseline")
				require.NotContains(t, s.shell("pve1", "test -e /root/ready && qm config 402"), "reached")
			})
		})
	}
}

func TestTimestampBelongsToTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, inventory := webHosts(t)
		s.write("site.hcl", inventory+onFirstHost(`
task "command" "first" { run = "echo ${timestamp()} >>/root/times" }
task "command" "check" { run = "rm /root/ready" }
task "command" "last" { run = "echo ${timestamp()} >>/root/times" }`))
		state := t.TempDir()
		planned := time.Now().UTC().Format(time.RFC3339) + "\n"
		s.pxrun(state, "plan", s.path("site.hcl"), "--out", s.path("plan"))
		require.NoError(t, s.lab.Clock().Sleep(t.Context(), time.Hour))
		first := s.pxrun(state, "apply", s.path("plan"))
		s.shell("web1", "touch /root/ready")
		require.NoError(t, s.lab.Clock().Sleep(t.Context(), time.Hour))
		require.Zero(t, s.pxrun(state, "resume", first.events[0].Run, "--auto-approve").exit)
		require.Equal(t, planned+planned, s.shell("web1", "cat /root/times"))
	})
}

func TestAnApprovalCoversOnlyThePlannedTexts(t *testing.T) {
	for name, task := range map[string]string{
		"script":   "task \"script\" \"t\" {\nsource = \"text\"\n}",
		"template": "task \"template\" \"t\" {\npath = \"/root/out\"\nsource = \"text\"\n}",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, _, inventory := webHosts(t)
				s.write("text", "echo old >/root/out\n")
				s.write("site.hcl", inventory+onFirstHost("task \"file\" \"first\" {\npath = \"/root/first\"\ncontent = \"x\"\n}\n"+task))
				p := &process{site: s, state: t.TempDir(), onEvent: func(e event.Event) {
					if _, started := e.Body.(event.ChangeStarted); started {
						s.write("text", "echo new >/root/out\n")
					}
				}}
				s.pxrun(p.state, "plan", s.path("site.hcl"), "--out", s.path("plan"))
				p.run([]string{"apply", s.path("plan")})
				require.NotZero(t, p.exit)
				s.shell("web1", "test -e /root/first && test ! -e /root/out")
			})
		})
	}
}

func TestFailedItemsKeepTheirResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, inventory := webHosts(t)
		s.write("site.hcl", inventory+onFirstHost(`
task "command" "probe" {
  for_each   = toset(["0", "3"])
  run        = "echo out${each.key}; exit ${each.key}"
  read_only  = true
  on_failure = "ignore"
}
task "command" "failed" {
  for_each     = task.probe.items
  when         = each.value.failed
  run          = "echo failed ${each.value.exit} ${each.value.stdout} >>/root/log"
  changed_when = result.exit == 0
}
task "command" "unchecked" {
  for_each = task.probe.items
  run      = "echo unchecked ${each.key} >>/root/log"
}
task "command" "all" { run = "echo ${alltrue([for r in task.probe.items : r.exit == 0])} >>/root/log" }
task "command" "texts" { run = "echo ${join(",", [for r in task.probe.items : r.stdout])} >>/root/log" }`))
		state := t.TempDir()
		s.pxrun(state, "plan", s.path("site.hcl"), "--out", s.path("plan"))
		require.Zero(t, s.pxrun(state, "apply", s.path("plan")).exit)
		require.Equal(t, "failed 3 out3\nunchecked 0\nfalse\nout0,out3\n", s.shell("web1", "cat /root/log"))
	})
}
