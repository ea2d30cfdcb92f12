package screens_test

import (
	"regexp"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

const nodesWithCeph = `cluster "prod" {
  node "pve1" {
    address = "192.0.2.11"
    osds    = [{ device = "/dev/disk/by-id/ssd1" }]
  }
  node "pve2" { address = "192.0.2.12" }
  node "pve3" { address = "192.0.2.13" }
}
`

const eightNodes = `cluster "prod" {
  node "pve1" {
    address = "192.0.2.11"
    osds    = [{ device = "/dev/disk/by-id/ssd1" }]
  }
  node "pve2" { address = "192.0.2.12" }
  node "pve3" { address = "192.0.2.13" }
  node "pve4" { address = "192.0.2.14" }
  node "pve5" { address = "192.0.2.15" }
  node "pve6" { address = "192.0.2.16" }
  node "pve7" { address = "192.0.2.17" }
  node "pve8" { address = "192.0.2.18" }
}
`

// The second hook uses a module whose built-in task the plan leaves out.
const upgradeHooks = `
hook "rolling_upgrade" "before_drain" {
  task "command" "silence" { run = "touch /run/silenced" }
}
hook "rolling_upgrade" "between_nodes" {
  task "health" "well" {}
}
`

func (s *site) injectFault(kind, node string) {
	_, err := s.lab.AddFault(lab.Fault{Kind: kind, Target: node})
	require.NoError(s.t, err)
}

var (
	dependsOnOrder = regexp.MustCompile(`(?m)^  pve\d .*|pve\d|\d+ min`)
	fingerprint    = regexp.MustCompile(`SHA256:[\w+/]+`)
	migrationsBack = regexp.MustCompile(` out, # back`)
)

// inAnyOrder masks what depends on the election of the HA master, which is upgraded last. No line changes its length.
func (s screen) inAnyOrder() screen {
	s.text = dependsOnOrder.ReplaceAllStringFunc(s.text, func(text string) string { return digit.ReplaceAllString(text, "#") })
	s.text = migrationsBack.ReplaceAllString(s.text, "            ")
	return s
}

func TestPlanOfAnUpgrade(t *testing.T) {
	onLab(t, threeNodes, func(s *site) {
		s.run(engine.ExitDone, "plan rolling_upgrade").inAnyOrder().expect("plan")
		s.run(engine.ExitDone, "plan maintenance --arg node=pve2").inAnyOrder().expect("plan-maintenance")

		s.injectFault("boot-full", "pve2")
		s.run(engine.ExitRefused, quickUpgrade+" --limit !pve3").withoutTimes().expect("apply-boot-full")
		require.NoError(t, s.lab.ClearFault(0))

		s.run(engine.ExitDone, "exec all -- apt-get -y dist-upgrade")
		s.run(engine.ExitDone, "exec pve1 -- sleep 60") // HA resumes its work
		s.run(engine.ExitDone, "exec all -- apt-get update")
		s.addFailingGate()
		s.run(engine.ExitDone, "plan rolling_upgrade --arg reboot=never").expect("plan-nothing-to-do")
		s.run(engine.ExitDone, quickUpgrade+" --arg reboot=never").withoutTimes().expect("end-not-in-effect")
		s.run(engine.ExitDone, "status --no-readiness").inAnyOrder().from(`^Backups`).expect("status-reboots-due")

		s.run(engine.ExitDone, "exec all -- touch -d 1999-12-01 /var/lib/apt/lists/partial /var/lib/apt/lists /var/cache/apt/pkgcache.bin")
		s.run(engine.ExitDone, "plan rolling_upgrade --arg drain=auto").inAnyOrder().expect("plan-stale-lists")
		s.run(engine.ExitDone, "exec all -- apt-get update")

		s.injectFault("key-changed", "pve3")
		refusal := s.run(engine.ExitRefused, "plan rolling_upgrade")
		refusal.text = fingerprint.ReplaceAllString(refusal.text, "SHA256:[key]")
		refusal.expect("plan-changed-key")
	})
}

func TestPlanForNodesThatDiffer(t *testing.T) {
	onLab(t, nodesWithCeph+upgradeHooks, func(s *site) {
		s.run(engine.ExitDone, "exec pve3 -- pct start 105")
		s.run(engine.ExitDone, "exec pve2 -- apt-get install -y pve-docs")
		s.run(engine.ExitDone, "plan rolling_upgrade --arg containers=shutdown").inAnyOrder().expect("plan-nodes-differ")
	})
}

func TestPlanWithRefusals(t *testing.T) {
	onLab(t, nodesWithCeph, func(s *site) {
		s.injectFault("ceph-flag", "pve1")
		s.run(engine.ExitRefused, "plan rolling_upgrade").inAnyOrder().expect("plan-one-refusal")

		s.run(engine.ExitDone, "exec pve3 -- pct start 105")
		files := guest.Spec{ID: 110, Name: "files", Running: true, Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 16}}}
		require.NoError(s.t, s.lab.AddGuest(s.t.Context(), "pve3", files))
		s.run(engine.ExitRefused, "plan rolling_upgrade").inAnyOrder().expect("plan-three-refusals")
		s.run(engine.ExitLeft, "status").inAnyOrder().expect("status-not-ready")

		s.injectFault("boot-full", "pve3")
		s.run(engine.ExitDone, "exec all -- systemctl stop pvestatd")
		s.run(engine.ExitFailed, "status").inAnyOrder().expect("status-many-problems")
	})
}
