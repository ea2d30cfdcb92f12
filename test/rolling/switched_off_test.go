package rolling_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

const plainReboot = `
runbook "plain" {
  cluster = cluster.lab
  task "reboot" "now" {
    hosts = ["pve1"]
    mode  = "always"
  }
}
`

const scriptedReboot = `
runbook "scripted" {
  cluster = cluster.lab
  script  = "reboot.lua"
}
`

// withSwitchedOff has a VM and a container on pve1 that are stopped, although they have onboot.
func withSwitchedOff() shape {
	s := bare("")
	for _, g := range []guest.Spec{{ID: 300}, {ID: 301, Type: "lxc"}} {
		g.OnBoot, g.Disks = true, []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}
		s.guests = append(s.guests, placed{node: "pve1", Spec: g})
	}
	return s
}

func (v service) requireSwitchedOff() {
	v.t.Helper()
	v.pass(2 * time.Minute)
	v.requireAsBefore()
	require.NotContains(v.t, v.powerTasks(), "start")
	require.Empty(v.t, v.c.pending())
	v.must("pve1", "test ! -e /var/lib/pxrun/rolling.json")
}

func TestScenarioNoRebootStartsASwitchedOffGuest(t *testing.T) {
	inService(t, withSwitchedOff(), plainReboot+scriptedReboot, func(t *testing.T, v service) {
		v.write("reboot.lua", `task("reboot", {hosts = "pve1", mode = "always"})`)
		for _, command := range []string{
			"rolling_upgrade --limit pve1", "rollback --arg soak=0s", "rolling_reboot --limit pve1 --arg reboot=always --arg soak=0s",
			"plain", "scripted",
		} {
			boot := v.bootID("pve1")
			v.succeed("apply " + command)
			require.NotEqual(t, boot, v.bootID("pve1"), command)
			v.requireSwitchedOff()
		}
	})
}

func TestScenarioASwitchedOffGuestStaysOffAfterAKill(t *testing.T) {
	for _, runbook := range []string{"plain", "rolling_upgrade"} {
		for _, next := range []string{"resume", "release pve1"} {
			t.Run(runbook+" "+next, func(t *testing.T) {
				inService(t, withSwitchedOff(), plainReboot, func(t *testing.T, v service) {
					v.c.start("apply", runbook, "--limit", "pve1", "--auto-approve", "-i", v.path("site.hcl"))
					v.until(func() bool { return !v.lab.Machine("pve1").Up() })
					v.c = v.c.kill()
					v.pass(5 * time.Minute)
					v.succeed(next)
					v.requireSwitchedOff()
				})
			})
		}
	}
}

func TestScenarioAGuestThatIsStoppedAfterTheDrainStaysOff(t *testing.T) {
	s := withSwitchedOff()
	s.guests[0].Running, s.guests[0].mayStop = true, true
	const hook = "hook \"rolling_upgrade\" \"after_upgrade\" {\ntask \"command\" \"owner\" { run = \"qm shutdown 300\" }\n}\n"
	inService(t, s, hook, func(_ *testing.T, v service) {
		v.watch.noteOwner(hook)
		v.succeed("apply rolling_upgrade --limit pve1 --arg policy=leave")
		v.shape.guests[0].Running = false
		v.requireSwitchedOff()
	})
}
