package kinds_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// cutInReboot ends a run while HA ignores vm 102 for a reboot.
func (p *plant) cutInReboot() {
	p.write("restart.lua", `cluster():guest(102):reboot()`)
	p.cutInTask("task \"lua\" \"restart\" {\nhosts = [cluster.lab.pve1]\nscript = \"restart.lua\"\n}")
}

func (p *plant) statusNamesIgnoredGuest() bool {
	code, out := p.run("status", "-i", p.dir)
	named := strings.Contains(out, "HA ignores vm 102")
	require.False(p.t, named && code == 0, out)
	return named
}

func TestReleaseReturnsAGuestToHAAfterItsNodeAndTheRunHaveDied(t *testing.T) {
	for _, selection := range []string{"--all", "pve3", "last"} {
		t.Run(selection, func(t *testing.T) {
			onPlant(t, 3, []fitting{withHA}, func(p *plant) {
				p.cutInReboot()
				require.False(t, p.statusNamesIgnoredGuest(), "its job is still running")
				p.expect(0, "release", selection, "-i", p.dir)
				p.requireHA("ignored")

				p.lab.Machine("pve3").PowerOff()
				p.switchOn("pve3")
				p.pass(5 * time.Minute)
				require.True(t, p.statusNamesIgnoredGuest())
				require.Contains(t, p.expect(0, "release", "-i", p.dir), "vm 102")
				require.Contains(t, p.expect(0, "release"), "vm 102", "the run has recorded its site")
				p.expect(0, "release", "pve1", "-i", p.dir)
				p.requireHA("ignored")

				p.expect(0, "release", selection, "-i", p.dir)
				p.requireHA("started")
				p.shellOn("pve3", "qm status 102 | grep running && test ! -e /etc/pve/priv/pxrun-shutdown-102")
				require.False(t, p.statusNamesIgnoredGuest())
			})
		})
	}
}

func TestReleaseLeavesAGuestThatItsOwnerHasToldHAToIgnore(t *testing.T) {
	onPlant(t, 3, []fitting{withHA}, func(p *plant) {
		p.shell("ha-manager set vm:102 --state ignored")
		require.False(t, p.statusNamesIgnoredGuest())
		p.expect(0, "release", "--all", "-i", p.dir)
		p.requireHA("ignored")
	})
}

func TestReleaseDoesNotLetHAStartAGuestTwiceOrHalfRolledBack(t *testing.T) {
	onPlant(t, 3, []fitting{withHA}, func(p *plant) {
		p.shell("ha-manager remove ct:104; echo started restart >/etc/pve/priv/pxrun-shutdown-102; ha-manager set vm:102 --state ignored")
		p.shellOn("pve3", "qm set 102 --lock rollback")
		require.Contains(t, p.expect(engine.ExitFailed, "release", "--all", "-i", p.dir), "qm unlock 102")
		p.requireHA("ignored")
		p.shellOn("pve3", "qm unlock 102")

		p.pass(15 * time.Minute) // The node's agent closes its watchdog.
		p.shellOn("pve3", "systemctl stop corosync")
		p.fault(lab.Fault{Kind: "sshd-refuse", Target: "pve3"})
		p.pass(5 * time.Minute)
		require.True(t, p.statusNamesIgnoredGuest())
		code, out := p.run("release", "--all", "-i", p.dir)
		require.NotZero(t, code, out)
		p.requireHA("ignored")
	})
}
