package night_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

const limitedRunbooks = `
hook "rolling_upgrade" "before_drain" {
  task "command" "announce" {
    hosts = [host.web2]
    run   = "touch /root/announced"
  }
}
runbook "nodes" {
  cluster = cluster.pve
  task "file" "motd" {
    path    = "/etc/motd"
    content = "hello"
  }
}
runbook "mixed" {
  cluster = cluster.pve
  task "rolling_upgrade" "nodes" {}
  task "command" "web" {
    hosts = [host.web1]
    run   = "touch /root/mixed"
  }
}
runbook "web" {
  hosts = [host.web1, host.web2]
  task "command" "first" {
    hosts = [host.web1]
    run   = "touch /root/first"
  }
}
runbook "calls" {
  cluster = cluster.pve
  script  = "calls.lua"
}
runbook "loops" {
  hosts  = [host.web1]
  script = "loops.lua"
}
`

func TestALimitThatLeavesNothingToDoIsAnError(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("pve", 3, "libc")
		n.plainHosts()
		n.site += limitedRunbooks
		n.files = map[string]string{
			"calls.lua": `task("rolling_upgrade", {})`,
			"loops.lua": `for _, h in ipairs(hosts()) do h:run("touch /root/looped") end`,
		}
		ann := n.laptop("ann")
		for line, want := range map[string]int{
			"apply rolling_upgrade --auto-approve --limit web1":      engine.ExitInvalid,
			"apply rolling_upgrade --auto-approve --limit web2":      engine.ExitInvalid, // only a hook would run
			"plan rolling_upgrade --limit pve1,web1":                 engine.ExitInvalid,
			"plan host_upgrade --limit pve1,web1":                    engine.ExitInvalid,
			"plan rolling_upgrade --limit web*":                      engine.ExitInvalid,
			"plan rolling_reboot --limit !pve":                       engine.ExitInvalid,
			"plan guest_upgrade --arg guests=[101] --limit web1":     engine.ExitInvalid,
			"plan guest_upgrade --arg guests=[101] --limit pve2":     engine.ExitFailed, // the guest is on pve1
			"plan guest_upgrade --arg guests=[101,102] --limit pve2": engine.ExitDone,
			"plan maintenance --arg node=pve2 --limit pve1":          engine.ExitInvalid,
			"plan nodes --limit web1":                                engine.ExitInvalid,
			"drift nodes --limit web1":                               engine.ExitInvalid,
			"plan visit --limit pve1":                                engine.ExitInvalid,
			"plan calls --limit web1":                                engine.ExitInvalid,
			"plan loops --limit web2":                                engine.ExitInvalid,

			"plan rolling_upgrade --limit pve1":      engine.ExitDone,
			"plan rolling_upgrade --limit !pve2":     engine.ExitDone,
			"plan rolling_upgrade --limit pve1,web*": engine.ExitDone,
			"plan nodes --limit pve2,web1":           engine.ExitDone,
			"plan web --limit web2":                  engine.ExitDone, // a host of the runbook, although without a task
			"plan mixed --limit web1":                engine.ExitDone,
			"plan calls --limit pve1":                engine.ExitDone,
			"plan loops --limit web1":                engine.ExitDone,
		} {
			code, out := ann.run(strings.Fields(line)...)
			require.Equal(t, want, code, "%s\n%s", line, out)
			require.Equal(t, strings.HasSuffix(line, "upgrade --limit pve1,web1"), strings.Contains(out, "--limit names "), out)
		}
		ann.ask("web2", "test ! -e /root/announced")
	})
}
