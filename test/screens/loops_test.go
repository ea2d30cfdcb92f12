package screens_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
)

const loopOverResults = `
runbook "move" {
  argument "name" {}
  task "command" "copy" { run = "mkdir /root/new-${arg.name}" }
  task "command" "remove" { run = "rmdir /root/${arg.name}" }
}
runbook "move_all" {
  hosts = [host.pve1, host.pve2]
  rolling "hosts" {
    over = [host.pve1, host.pve2]
    task "command" "list" { run = "echo a b" }
    task "move" "each" {
      for_each = split(" ", task.list.stdout)
      name     = each.value
    }
  }
}
`

func TestResumeOfALoopOverResults(t *testing.T) {
	onLab(t, threeNodes+loopOverResults, func(s *site) {
		s.run(engine.ExitDone, "exec pve1 -- mkdir /root/a /root/b")
		s.run(engine.ExitDone, "exec pve2 -- mkdir /root/a")
		s.run(engine.ExitPartly, "apply move_all --auto-approve").from(`^Failed`).withoutTimes().expect("loop-failed")
		s.run(engine.ExitDone, "exec pve2 -- mkdir /root/b")
		out := s.run(engine.ExitDone, "resume --auto-approve")
		plan, _, _ := strings.Cut(out.text, "\nResume move_all")
		screen{s, plan}.expect("loop-resume-plan")
		out.from(`^Done`).withoutTimes().expect("loop-done")
	})
}
