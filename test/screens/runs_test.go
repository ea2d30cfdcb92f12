package screens_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
)

const twoRunbooks = `
runbook "rotate_all_logs" {
  cluster = cluster.prod
  task "command" "rotate" { run = "sleep 65" }
}
runbook "broken" {
  cluster = cluster.prod
  task "command" "fail" { run = "sleep 65; false" }
}
`

func TestTenRuns(t *testing.T) {
	onLab(t, threeNodes+twoRunbooks, func(s *site) {
		for range 9 {
			s.run(engine.ExitDone, "apply rotate_all_logs --auto-approve")
		}
		s.run(engine.ExitFailed, "apply broken --auto-approve")
		s.run(engine.ExitDone, "runs").expect("runs")

		id := s.runIDs()[9]
		s.run(engine.ExitDone, "runs show "+id[len(id)-6:])
		s.write("../other/site.hcl", `host "web" { address = "192.0.2.50" }`)
		s.t.Chdir("../other")
		s.run(engine.ExitDone, "runs").expect("runs-of-other-sites")
		s.run(engine.ExitDone, "runs --all --limit 2").expect("runs-all")
	})
}
