package rolling_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

func TestScenarioARebootIsPlannedAfterATaskThatMayNeedIt(t *testing.T) {
	const kernel = "proxmox-kernel-6.17"
	for name, c := range map[string]struct {
		task           string
		shown, reboots bool
	}{
		"a kernel package":   {"task \"package\" \"a\" {\nnames = [\"" + kernel + "\"]\nstate = \"latest\"\n}", true, true},
		"a command":          {`task "command" "a" { run = "apt-get update && apt-get -y install ` + kernel + `" }`, true, true},
		"a harmless command": {`task "command" "a" { run = "touch /root/a" }`, true, false},
		"a harmless file":    {"task \"file\" \"a\" {\npath = \"/etc/motd\"\ncontent = \"a\"\n}", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := bare("")
			s.updates = []string{"kernel"}
			book := "runbook \"fix\" {\ncluster = cluster.lab\n" + c.task + "\ntask \"rolling_reboot\" \"b\" { soak = \"0s\" }\n}\n"
			inService(t, s, book, func(t *testing.T, v service) {
				v.must("pve1", "apt-get update")
				boot := v.bootID("pve1")
				code, plan := v.c.run("plan", "fix", "--limit", "pve1", "--json", "-i", v.path("site.hcl"))
				require.Equal(t, done, code, plan)
				require.Equal(t, c.shown, strings.Contains(plan, `"pve1/reboot"`), plan)
				v.succeed("apply fix --limit pve1")
				require.Equal(t, c.reboots, boot != v.bootID("pve1"))
				v.must("pve2", "test ! -e /etc/pve/priv/pxrun-update.json")
			})
		})
	}
}

func TestAnUpgradeOfAnUnreachableClusterFailsAtOnce(t *testing.T) {
	inService(t, bare(""), "", func(t *testing.T, v service) {
		for _, node := range v.shape.names() {
			v.lab.Machine(node).PowerOff()
		}
		for _, runbook := range []string{"rolling_upgrade", "rolling_upgrade --limit pve2", "rolling_reboot", "major_upgrade", "maintenance --arg node=pve1"} {
			began := time.Now()
			code, out := v.command("apply " + runbook)
			require.Equal(t, engine.ExitUnreachable, code, out)
			require.Less(t, time.Since(began), time.Minute, "by the simulated clock")
		}
	})
}
