package kinds_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const stop102 = `task "vm" "app" {
  id    = 102
  name  = "guest102"
  state = "stopped"
}`

// cutInShutdown ends a run while HA ignores vm 102, which does not shut down.
func (p *plant) cutInShutdown() { p.cutInTask(stop102) }

func (p *plant) cutInTask(task string) {
	p.fault(lab.Fault{Kind: "guest-deaf", Value: "102"})
	p.declare(task)
	began := time.Now()
	p.cutAfter, p.cutBy = 60, func() int { return int(time.Since(began).Seconds()) }
	code, out := p.run("apply", "site", "--auto-approve", "-i", p.dir)
	p.cutAfter = 0
	require.Equal(p.t, engine.ExitInterrupted, code, out)
	p.requireHA("ignored")
}

func (p *plant) requireHA(state string) {
	p.t.Helper()
	require.Contains(p.t, p.shell("pvesh get /cluster/ha/resources/vm:102 --output-format json"), `"state":"`+state+`"`)
}

func TestARunThatMeetsAnEarlierShutdownWaitsForIt(t *testing.T) {
	onPlant(t, 2, []fitting{withHA}, func(p *plant) {
		p.cutInShutdown()
		out := p.expect(engine.ExitPartly, "resume", "--auto-approve", "-i", p.dir)
		require.Contains(t, out, "has not shut down and is still running")
		p.requireHA("started")
		p.shell("qm status 102 | grep running; test ! -e /etc/pve/priv/pxrun-shutdown-102")
	})
}

func TestAGuestWhoseNodeDiedInItsShutdownReturnsToHA(t *testing.T) {
	onPlant(t, 3, []fitting{withHA}, func(p *plant) {
		p.cutInShutdown()
		p.lab.Machine("pve3").PowerOff()
		p.pass(time.Minute)
		_, out := p.run("plan", "site", "-i", p.dir)
		require.NotContains(t, out, "restore the HA state", "a node that is cut off looks the same, and still runs the guest")
		require.Contains(t, out, "HA ignores vm 102")
		p.switchOn("pve3")
		p.pass(5 * time.Minute)
		p.apply(0, "site")
		p.requireHA("stopped")
		p.shellOn("pve3", "qm status 102 | grep stopped")
	})
}

// failInShutdown applies a task that shuts down vm 102, which does not react, and lets its node fail after a while.
func (p *plant) failInShutdown(task string, after time.Duration, fail func()) string {
	p.fault(lab.Fault{Kind: "guest-deaf", Value: "102"})
	p.declare(task)
	defer time.AfterFunc(after, fail).Stop()
	code, out := p.run("apply", "site", "--auto-approve", "-i", p.dir)
	require.NotZero(p.t, code, out)
	p.pass(5 * time.Minute)
	return out
}

func TestARunReturnsAGuestToHAIfItsNodeDiesInARestart(t *testing.T) {
	onPlant(t, 3, []fitting{withHA}, func(p *plant) {
		p.write("restart.lua", `cluster():guest(102):reboot()`)
		p.failInShutdown(`task "lua" "restart" {
  hosts  = [cluster.lab.pve1]
  script = "restart.lua"
}`, time.Minute, p.lab.Machine("pve3").PowerOff)
		p.requireHA("started")
		require.Regexp(t, `vm:102 \(pve[12], started\)`, p.shell("ha-manager status"))
		p.shell("test ! -e /etc/pve/priv/pxrun-shutdown-102")
	})
}

func TestARunReturnsAGuestToHAIfItsNodeCrashesInAShutdown(t *testing.T) {
	onPlant(t, 3, []fitting{withHA}, func(p *plant) {
		p.failInShutdown(stop102, time.Minute, func() {
			p.lab.Machine("pve3").PowerOff()
			p.switchOn("pve3")
		})
		p.requireHA("stopped")
	})
}

func TestAGuestStaysIgnoredIfNoWatchdogHasResetItsNode(t *testing.T) {
	onPlant(t, 3, []fitting{withHA}, func(p *plant) {
		p.shell("ha-manager remove ct:104")
		patient := strings.Replace(stop102, "\n}", "\nshutdown_timeout = \"30m\"\n}", 1)
		out := p.failInShutdown(patient, 15*time.Minute, func() { p.shellOn("pve3", "systemctl stop corosync") })
		require.Contains(t, out, "HA ignores vm 102")
		p.requireHA("ignored")
	})
}

func TestAFailedMoveOfTheHAManagerFailsTheTask(t *testing.T) {
	onPlant(t, 2, []fitting{withHA}, func(p *plant) {
		mend := p.withFault(lab.Fault{Kind: "fail", Target: "pve1", Phase: "migrate:transfer", Value: "no room", Every: true})
		p.declare(`task "ha_rule" "home" {
  type      = "node-affinity"
  resources = ["vm:102"]
  nodes     = { pve2 = 1 }
}`)
		require.Regexp(t, `failed to migrate vm 102.* from pve1 to pve2(?s:.*)no room`, p.apply(engine.ExitFailed, "site"))
		p.shell("qm status 102 | grep running")
		mend()
		p.pass(15 * time.Second)
		p.apply(0, "site")
		p.shellOn("pve2", "qm status 102 | grep running")
	})
}

func TestAClusterIsNotStoppedWithAGuestThatCannotStart(t *testing.T) {
	onPlant(t, 1, nil, func(p *plant) {
		p.shell("echo 'ide2: local:iso/gone.iso,media=cdrom' >>/etc/pve/qemu-server/100.conf")
		require.Regexp(t, `vm 100.* would fail to start: there is no local:iso/gone.iso`, p.apply(engine.ExitRefused, "cluster_stop"))
		p.shell("qm status 100 | grep running")
		require.Regexp(t, `vm 100.* would fail to start`, p.apply(0, "cluster_stop", `ignore=["cannot_start"]`))
	})
}

func TestADrainStopsNoGuestThatCannotStart(t *testing.T) {
	onPlant(t, 3, nil, func(p *plant) {
		p.shell("echo 'ide2: local:iso/gone.iso,media=cdrom' >>/etc/pve/qemu-server/100.conf")
		const drain = "task \"drain\" \"empty\" {\nhosts = [\"pve1\"]\npolicy = \"shutdown\"\nguests = { 100 = \"shutdown\" }\n%s\n}"
		p.declare(fmt.Sprintf(drain, ""))
		require.Regexp(t, `vm 100.* would fail to start: there is no local:iso/gone.iso`, p.apply(engine.ExitRefused, "site"))
		require.Regexp(t, `vm 100.* would fail to start(?s:.*)pxrun explain cannot_start:vm100`,
			p.apply(engine.ExitRefused, "maintenance", "node=pve1", "policy=shutdown"))
		p.shell("qm status 100 | grep running")
		p.run("apply", "site", "--auto-approve", "--accept", "cannot_start:vm100", "-i", p.dir)
		p.shell("qm status 100 | grep stopped")
	})
}

func TestADrainTellsWhatAStartNeedsFromWhatItDoesNot(t *testing.T) {
	onPlant(t, 3, nil, func(p *plant) {
		p.declare("task \"drain\" \"empty\" {\nhosts = [\"pve1\", \"pve3\"]\nguests = { 100 = \"shutdown\", 105 = \"shutdown\" }\n}")
		p.shell(`mkdir -p /var/lib/vz/snippets; pvesm set local --content iso
			echo true >/var/lib/vz/snippets/hook.sh; chmod +x /var/lib/vz/snippets/hook.sh`)
		const vm, ct, optional = "pve1/qemu-server/100", "pve3/lxc/105", "lxc.mount.entry: /dev/ttyUSB0 a none bind,optional,create=file"
		for _, c := range []struct{ guest, lines, refused string }{
			{vm, "ide2: none,media=cdrom\nide3: local-lvm:vm-100-cloudinit,media=cdrom\nusb0: host=1234:5678", ""},
			{vm, "hookscript: local:snippets/hook.sh", ""},
			{vm, "hookscript: local:snippets/gone.sh", "snippets"},
			{ct, "mp3: /var/lib/vz,mp=/data\n" + optional, ""},
			{ct, optional + "\nlxc.mount.entry: /srv/optional b none bind\n" + optional, "has no /srv/optional"},
			{ct, "lxc.net.1.type: phys\nlxc.net.1.link: enp5s0", ""},
			{ct, "lxc.net.1.type: macvlan\nlxc.net.1.link: enp5s0", "has no interface enp5s0"},
		} {
			file := "/etc/pve/nodes/" + c.guest + ".conf"
			p.shell(fmt.Sprintf("cat %s >/tmp/kept; echo '%s' >>%[1]s", file, c.lines))
			if c.refused == "" {
				p.expect(0, "plan", "site", "-i", p.dir)
			} else {
				require.Regexp(t, "would fail to start: .*"+c.refused, p.expect(engine.ExitRefused, "plan", "site", "-i", p.dir))
			}
			p.shell("cat /tmp/kept >" + file)
		}
	})
}
