package screens_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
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

func TestLongRunsAreShownOnOneScreen(t *testing.T) {
	var tasks strings.Builder
	for i := range 20 {
		fmt.Fprintf(&tasks, "task \"command\" \"t%d\" { run = \"mkdir /root/%d\" }\n", i, i%10)
	}
	onLab(t, threeNodes+"runbook \"long\" {\ncluster = cluster.prod\n"+tasks.String()+"}", func(s *site) {
		s.run(engine.ExitPartly, "apply long --auto-approve")
		s.run(engine.ExitDone, "runs show last").withoutTimes().expect("runs-show-long")

		s.run(engine.ExitDone, "exec pve1 -- sleep 1") // runs of the same instant have no order
		s.write("long.lua", `for i = 1, 12 do task("command", {run = "mkdir /root/lua" .. i}) end
print("all folders exist")
task("command", {run = "mkdir /root/lua1"})`)
		s.run(engine.ExitPartly, "apply long.lua -i . --auto-approve")
		s.run(engine.ExitDone, "runs show last").withoutTimes().expect("runs-show-script")
	})
}

func TestReplacingADiskEndsWithTheEdit(t *testing.T) {
	onLab(t, strings.ReplaceAll(nodesWithCeph, "ssd1", "ata-ACME_SSD_SN1"), func(s *site) {
		s.breakLab(lab.Fault{Kind: "disk-swap", Target: "pve1", Value: "ata-ACME_SSD_SN1=ata-ACME_SSD_SN2"})
		s.run(engine.ExitDone, "exec pve1 -- sleep 90") // Ceph notices the loss
		s.run(engine.ExitDone, "apply replace_osd --arg osd=0 --auto-approve").from(`^! edit`).expect("end-replace-osd")
	})
}
