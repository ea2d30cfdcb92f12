package rolling_test

import (
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestReadinessNamesStandingPackageFaults(t *testing.T) {
	source := func(line string) string { return "echo deb " + line + " >/etc/apt/sources.list.d/more.list" }
	onSmallSite(t, shape{nodes: 1, pve: nine}, func(w *world, c *controller) {
		w.must("pve1", "rm -f /etc/apt/sources.list.d/*; echo deb http://download.proxmox.com/debian/pve trixie pve-test >/etc/apt/sources.list")
		w.must("pve1", "rm -f /etc/subscription /etc/apt/auth.conf.d/*")
		for _, step := range []struct{ edit, want string }{
			{source("https://enterprise.proxmox.com/debian/pve trixie pve-enterprise"), "refused: apt:pve1:subscription"},
			{source("http://deb.debian.org/debian forky main"), "refused: apt:pve1:sources"},
			{source("http://deb.debian.org/debian stable main"), "could run now"},
			{"apt-mark hold libc6", "could run now"},
			{"apt-mark hold pve-manager", "refused: apt:pve1:holds"},
			{"qm create 100 --memory 512 && qm start 100", "refused: .+, apt:pve1:holds"},
		} {
			w.must("pve1", step.edit)
			_, out := c.run("status", "-i", w.path("site.hcl"))
			require.Regexp(w.t, step.want, out)
		}
	})
}

func TestReadinessAgreesWithThePlanOnAnInterruptedDpkg(t *testing.T) {
	for _, phase := range []string{"apt:unpack", "apt:setup"} {
		t.Run(phase, func(t *testing.T) {
			onSmallSite(t, shape{nodes: 1, pve: nine}, func(w *world, c *controller) {
				_, err := w.lab.AddFault(lab.Fault{Kind: "die", Phase: phase})
				require.NoError(w.t, err)
				w.must("pve1", "apt-get update; ! apt-get -y dist-upgrade")
				code, plan := c.runbook("plan")
				_, out := c.run("status", "-i", w.path("site.hcl"))
				require.Contains(w.t, out, map[bool]string{true: "would be refused", false: "may fail: packages:pve1"}[code == refused], plan)
			})
		})
	}
}

func TestNoRemedyAcceptsAGuestThatCannotStart(t *testing.T) {
	s := shape{nodes: 3, pve: nine, args: []string{`guests={"100"="shutdown","101"="shutdown"}`}}
	s.guests = []placed{onStorage("san", guest.Spec{ID: 100}), onStorage("san", guest.Spec{ID: 101})}
	s.guests[0].ha = true
	onSmallSite(t, s, func(w *world, c *controller) {
		w.must("pve1", "for f in /etc/pve/qemu-server/*.conf; do echo 'hookscript: local:snippets/gone' >>$f; done")
		code, out := c.runbook("plan")
		require.Equal(w.t, refused, code, out)
		require.Contains(w.t, out, "cannot_start:vm100")
		require.Contains(w.t, out, "cannot_start:vm101")
		require.NotRegexp(w.t, `accept.*cannot_start`, out)
	})
}

func TestThePlanFindsAZFSKeyThatNothingLoads(t *testing.T) {
	onSmallSite(t, shape{nodes: 1, pve: nine, zfs: true}, func(w *world, c *controller) {
		w.must("pve1", `set -e; sleep 180; echo passphrase >/root/key
			zfs create -o encryption=on -o keyformat=passphrase -o keylocation=file:///root/key tank/safe
			pvesm add zfspool safe --pool tank/safe`)
		code, out := c.runbook("plan")
		require.Equal(w.t, refused, code, out)
		require.Contains(w.t, out, "next_boot:pve1:storage:safe")

		w.must("pve1", `cd /etc/systemd/system && printf '[Service]\nExecStart=/usr/sbin/zfs load-key -a\n' >keys.service &&
			mkdir -p zfs-mount.service.wants && ln -s "$PWD/keys.service" zfs-mount.service.wants/keys.service`)
		code, out = c.runbook("plan")
		require.Zero(w.t, code, out)
	})
}
