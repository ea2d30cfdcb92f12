package programs_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

// ownItems loops over the inventory, facts that the run changes, and an output that is passed to a runbook.
const ownItems = `
runbook "site" {
  hosts = [host.web1, host.web2]
  locals { words = split(" ", task.rename.stdout) }
  task "command" "inventory" {
    for_each = toset(["all", self.name])
    run      = "echo ${each.key} >>/root/log"
  }
  task "command" "rename" { run = "echo ID=os-${self.name} >/etc/os-release; echo out out-${self.name}" }
  task "command" "facts" {
    for_each = toset([self.facts.os.id])
    run      = "echo ${each.key} >>/root/log"
  }
  task "append" "output" { words = local.words }
  task "append" "loop" {
    for_each = { (self.name) = ["end-${self.name}"] }
    words    = each.value
  }
}
runbook "append" {
  argument "words" { type = list(string) }
  task "command" "words" {
    for_each = arg.words
    run      = "echo ${each.value} >>/root/log"
  }
}`

func TestEachHostHasItsOwnItems(t *testing.T) {
	apply := func(s *site, more ...string) []string {
		return append([]string{"apply", "-i", s.path("site.hcl"), "--auto-approve"}, more...)
	}
	resumeAfter := func(step string) func(*site) *process {
		return func(s *site) *process {
			p := s.killAt(func(e event.Event) bool {
				_, done := e.Body.(event.StepDone)
				return done && e.Step == step
			}, s.t.TempDir(), apply(s)...)
			require.NotNil(s.t, p.killed)
			return s.pxrun(p.state, "resume", p.killed[0].Run, "--auto-approve")
		}
	}
	only := func(part string) func(*site) *process {
		return func(s *site) *process { return s.pxrun(s.t.TempDir(), apply(s, "--only", part)...) }
	}
	savedPlan := func(s *site) *process {
		s.pxrun(s.t.TempDir(), "plan", "-i", s.path("site.hcl"), "--out", s.path("saved.plan"))
		return s.pxrun(s.t.TempDir(), apply(s, s.path("saved.plan"))...)
	}
	const whole = "all web1 os-web1 out out-web1 end-web1 | all web2 os-web2 out out-web2 end-web2"
	for name, c := range map[string]struct {
		run  func(*site) *process
		want string
	}{
		"saved plan":       {savedPlan, whole},
		"early resume":     {resumeAfter("site/inventory"), whole},
		"late resume":      {resumeAfter("site/facts"), whole},
		"item of one host": {only("inventory[web2]"), "| web2"},
		"used runbook":     {only("output"), "out out-web1 | out out-web2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, _, inventory := webHosts(t)
				s.write("site.hcl", inventory+ownItems)
				require.Zero(t, c.run(s).exit)
				const read = "touch /root/log; cat /root/log"
				require.Equal(t, strings.Fields(c.want), strings.Fields(s.shell("web1", read)+" | "+s.shell("web2", read)))
			})
		})
	}
}
