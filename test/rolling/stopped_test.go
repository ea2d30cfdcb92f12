package rolling_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const onPVE1 = "apply rolling_upgrade --limit pve1" + shutsDown

func (v service) inject(f lab.Fault) {
	v.t.Helper()
	_, err := v.lab.AddFault(f)
	require.NoError(v.t, err)
}

func (v service) status() string {
	_, out := v.c.run("status", "-i", v.path("site.hcl"), "--no-readiness")
	v.t.Log(out)
	return out
}

// firstAdvice is the first pxrun command that changes something.
func firstAdvice(t *testing.T, out string) string {
	t.Helper()
	for line := range strings.Lines(out) {
		for _, verb := range []string{"release", "resume", "apply rollback --arg run"} {
			if _, rest, found := strings.Cut(line, "pxrun "+verb); found {
				return verb + " " + strings.Fields(rest)[0]
			}
		}
	}
	return ""
}

func TestScenarioTheFirstAdviceStartsAGuestThatIsDown(t *testing.T) {
	inService(t, oneMember(), "", func(t *testing.T, v service) {
		v.inject(lab.Fault{Kind: "apt-broken", Target: "pve1", Value: "pve-manager"})
		ended := v.c.start(append(strings.Fields(onPVE1), "--auto-approve", "-i", v.path("site.hcl"))...)
		v.until(v.has("pve1", "/var/log/dpkg.log"))
		v.c.interrupt() // so that the run starts no guest
		_, out := ended()
		require.Equal(t, "release pve1", firstAdvice(t, out), out)
		require.Empty(t, v.lab.Guests().Where(201))
		status := v.status()
		require.Equal(t, "release pve1", firstAdvice(t, status))

		v.command("release pve1")
		require.Equal(t, []string{"pve1"}, v.lab.Guests().Where(201))
		status = v.status()
		require.NotContains(t, status, "pxrun release", "the node is half installed, and no guest is down")
	})
}

func TestScenarioAGuestThatHasMigratedIsNotCalledDown(t *testing.T) {
	inService(t, oneMember(), "", func(t *testing.T, v service) {
		v.inject(lab.Fault{Kind: "apt-broken", Target: "pve1", Value: "pve-manager"})
		failure := v.fail("apply rolling_upgrade --limit pve1,pve2" + startsAtPVE1)
		require.Equal(t, []string{"pve3"}, v.lab.Guests().Where(201))
		require.NotContains(t, failure+v.status(), "To start")
	})
}

func TestScenarioNoRollbackIsAdvisedForAPackageOfCeph(t *testing.T) {
	s := oneMember()
	s.ceph = true
	inService(t, s, "", func(t *testing.T, v service) {
		require.NoError(t, v.lab.AddUpdates(s.names(), "ceph"))
		v.inject(lab.Fault{Kind: "apt-broken", Target: "pve1", Value: "ceph-base"})
		failure := v.fail(onPVE1)
		require.Contains(t, failure, "ceph-base")
		status := v.status()
		_, release := v.command("release pve1")
		require.NotContains(t, failure+status+release, "apply rollback --arg")
	})
}

func TestScenarioStatusSaysThatTheOSDMapIsLate(t *testing.T) {
	s := oneMember()
	s.ceph = true
	inService(t, s, "", func(t *testing.T, v service) {
		v.must("pve2", "systemctl stop ceph-osd.target; sleep 30")
		require.NotContains(t, v.status(), "OSD map")
		v.inject(lab.Fault{Kind: "hang", Match: "^ceph .*osd dump", Every: true})
		require.Contains(t, v.status(), "OSD map")
	})
}

func TestScenarioARefusedRebootFailsAtOnce(t *testing.T) {
	s := oneMember()
	s.ceph = true
	inService(t, s, "", func(t *testing.T, v service) {
		const reason = "Call to Reboot failed: Access denied"
		v.inject(lab.Fault{Kind: "fail", Target: "pve1", Match: "^systemctl reboot", Value: reason})
		began := time.Now()
		require.Contains(t, v.fail(onPVE1+" --arg return_within=3h"), reason)
		require.Less(t, time.Since(began), time.Hour, "by the simulated clock")
		v.must("pve1", "systemctl is-active ceph-osd@0 && ! systemctl is-active pxrun-osds.timer && sleep 60")
		v.succeed("resume")
		v.requireAllRun()
	})
}

func TestScenarioAStalledReturnOfAnHAGuestIsCancelled(t *testing.T) {
	inService(t, three(), "", func(t *testing.T, v service) {
		stallTheReturn := func() {
			if !v.lab.Machine("pve1").Up() {
				v.lab.Guests().SetDirty(101, true)
			}
		}
		v.beside(stallTheReturn, func() {
			v.succeed("apply rolling_upgrade --limit pve1 --arg soak=0s --arg containers=restart_container --arg move_within=20m")
		})
		require.Equal(t, []string{"pve2"}, v.lab.Guests().Where(101))
		v.must("pve2", "sleep 60; ! qm config 101 | grep lock:")
	})
}

func TestScenarioStatusNamesARunThatAGateHasStopped(t *testing.T) {
	inService(t, oneMember(), `gate "db" { script = "gate.lua" }`, func(t *testing.T, v service) {
		closeTheGate := func() {
			if !v.lab.Machine("pve1").Up() {
				v.closeGate()
			}
		}
		v.beside(closeTheGate, func() { v.fail("apply rolling_upgrade" + startsAtPVE1 + shutsDown) })
		require.Empty(t, v.c.pending())
		status := v.status()
		require.Contains(t, status, "pxrun resume ")

		v.openGate()
		v.succeed("resume")
		status = v.status()
		require.NotContains(t, status, "pxrun resume ")
	})
}

func TestScenarioAnInhibitorIsSeenBeforeTheDrain(t *testing.T) {
	inService(t, oneMember(), "", func(t *testing.T, v service) {
		const program, list = "/usr/local/sbin/systemd-inhibit", "WHO UID USER PID COMM WHAT WHY MODE\ncopy 0 root 42 copy shutdown working block"
		v.must("pve1", "mkdir -p /usr/local/sbin; echo '#!/bin/sh\necho \""+list+"\"' >"+program+" && chmod +x "+program)
		began := v.lab.Clock().Elapsed()
		require.Contains(t, v.fail(onPVE1), "busy:pve1:inhibitor")
		require.Less(t, v.lab.Clock().Elapsed()-began, 4*time.Minute, "the wait of the other gates")
		require.Empty(t, v.lab.Guests().Outages())
		v.must("pve1", "rm "+program)
		v.succeed(onPVE1)
	})
}

func TestScenarioAResumeInstallsNothingUnderAMigration(t *testing.T) {
	s := oneMemberEach("lxc")
	s.guests = s.guests[:1]
	s.guests[0].Disks[0].Storage = "local-lvm"
	inService(t, s, "", func(t *testing.T, v service) {
		v.inject(lab.Fault{Kind: "hang", Target: "pve1", Phase: "migrate:copying:201"})
		v.c.start("apply", "rolling_upgrade", "--auto-approve", "--limit", "pve1", "--arg", "containers=restart_container", "-i", v.path("site.hcl"))
		v.until(func() bool { return !v.runs("pve1", 201)() })
		v.pass(30 * time.Second)
		v.c.kill()
		next := v.controller()
		next.start("resume", "--auto-approve", "-i", v.path("site.hcl"))
		v.pass(10 * time.Minute)
		v.must("pve1", "grep -q '^lock: migrate' /etc/pve/lxc/201.conf && test ! -e /var/log/dpkg.log")
		next.kill()
	})
}

func TestScenarioAContainerWithoutItsDeviceStopsTheUpgrade(t *testing.T) {
	s := oneMemberEach("lxc")
	s.guests = s.guests[:1]
	inService(t, s, "", func(t *testing.T, v service) {
		v.must("pve1", `mkdir -p /dev/dri; touch /dev/dri/renderD128 /dev/nvidia0 /dev/old
printf 'lxc.mount.entry: %s none bind,optional\n' '/dev/dri/ dev/dri' '/dev/nvidia0 dev/nvidia0' '/dev/never dev/never' >>/etc/pve/lxc/201.conf
printf '\n[before]\nlxc.mount.entry: /dev/old dev/old none bind,optional\n' >>/etc/pve/lxc/201.conf`)
		v.declare("hook \"rolling_upgrade\" \"after_reboot\" {\ntask \"command\" \"lose\" { run = \"rm -f /dev/dri/renderD128 /dev/nvidia0 /dev/old\" }\n}\n")
		out := v.fail(`apply rolling_upgrade --arg containers=shutdown --arg canary_nodes=["pve1"]`)
		require.Contains(t, out, "without /dev/dri/renderD128, /dev/nvidia0,")
		require.NotContains(t, out, "/dev/old,")
		require.False(t, v.has("pve2", "/var/log/dpkg.log")() || v.has("pve3", "/var/log/dpkg.log")())
		v.succeed("resume --accept device:pve1:ct201")
	})
}

func TestScenarioAFailedReloadFailsTheNodeAtOnce(t *testing.T) {
	s := bare("")
	s.current = 2
	const hook = "hook \"rolling_upgrade\" \"after_upgrade\" {\ntask \"command\" \"pause\" { run = \"touch /root/installed; sleep 30\" }\n}\n"
	inService(t, s, hook, func(t *testing.T, v service) {
		ended := v.c.start("apply", "rolling_upgrade", "--auto-approve", "--arg", "reboot=never", "-i", v.path("site.hcl"))
		v.until(v.has("pve1", "/root/installed"))
		failReload(v.world, "1")
		began := time.Now()
		code, out := ended()
		require.Equal(t, partly, code, out)
		require.Contains(t, out, "reloads:pve1:pveproxy")
		require.Less(t, time.Since(began), 10*time.Minute, "by the simulated clock")
	})
}
