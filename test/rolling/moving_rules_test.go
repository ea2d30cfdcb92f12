package rolling_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// The plan knows the rules by which Proxmox VE refuses a migration.

func scheduleReboot(in time.Duration) string {
	return fmt.Sprintf(`mkdir -p /run/systemd/shutdown && printf 'USEC=%%s000000\nWARN_WALL=1\nMODE=reboot\n' $(($(date +%%s) + %.0f)) >/run/systemd/shutdown/scheduled`,
		in.Seconds())
}

func (c *controller) requirePlan(code int, pattern string, more ...string) {
	c.w.t.Helper()
	got, out := c.runbook("plan", append(more, "-v")...)
	require.Equal(c.w.t, code, got, out)
	require.Regexp(c.w.t, pattern, out)
}

func TestThePlanCountsOnNoMigrationThatMustFail(t *testing.T) {
	const (
		disks    = "pvesm set local --content iso,images,rootdir && "
		noDisks  = " && pvesm set local --content iso"
		ofVM     = "qm migrate 100 pve2 --online --with-local-disks"
		leftover = "pvesm alloc local-lvm 100 vm-100-cloudinit 4M"
	)
	for name, c := range map[string]struct{ onSource, onOthers, migration, saw string }{
		"an unused disk": {disks + "qm set 100 --scsi1 local:1 && qm set 100 --delete scsi1" + noDisks, "true", ofVM, `content type images.*\(unused0\)`},
		"an unused mount point": {
			disks + "pct set 102 --mp0 local:1,mp=/srv && sed -i 's/^mp0: \\([^,]*\\).*/unused0: \\1/' /etc/pve/lxc/102.conf" + noDisks, "true",
			"pct migrate 102 pve2 --restart", `content type rootdir.*\(unused0\)`,
		},
		"a shared ISO": {
			"pvesm add dir isos --path /srv/isos --content snippets --shared 1 && echo 'ide2: isos:iso/a.iso,media=cdrom' >>/etc/pve/qemu-server/100.conf", "true",
			ofVM, `content type iso`,
		},
		"a leftover": {"qm stop 100 && qm set 100 --ide2 local-lvm:cloudinit && qm start 100", leftover, ofVM, `pvesm free local-lvm:vm-100-cloudinit`},
	} {
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, three(noHA), func(w *world, admin *controller) {
				w.must("pve1", c.onSource)
				w.must("pve2", c.onOthers)
				w.must("pve3", c.onOthers)
				w.must("pve1", "! "+c.migration)
				admin.requirePlan(refused, c.saw)
			})
		})
	}
}

func TestAVMAvoidsTheNodeWithItsLeftover(t *testing.T) {
	for _, node := range []string{"pve2", "pve3"} {
		t.Run(node, func(t *testing.T) {
			onSmallSite(t, three(noHA), func(w *world, admin *controller) {
				w.must("pve1", "qm stop 100 && qm set 100 --ide2 local-lvm:cloudinit && qm start 100")
				w.must(node, "pvesm alloc local-lvm 100 vm-100-cloudinit 4M")
				code, out := admin.upgrade()
				require.Equal(w.t, done, code, out)
				require.Equal(w.t, []string{"pve1"}, w.lab.Guests().Where(100), out)
			})
		})
	}
}

func TestOnlyANearScheduledRebootStopsThePlan(t *testing.T) {
	onSmallSite(t, three(noHA), func(w *world, admin *controller) {
		for script, code := range map[string]int{
			scheduleReboot(10 * time.Minute): refused, scheduleReboot(48 * time.Hour): done, scheduleReboot(-time.Hour): done,
			scheduleReboot(time.Hour) + " && sed -i s/=reboot/=dry-reboot/ /run/systemd/shutdown/scheduled": done,
		} {
			w.must("pve1", script)
			admin.requirePlan(code, map[int]string{refused: "scheduled_reboot:pve1"}[code])
		}
	})
}

func TestReadinessAgreesWithThePlanOnALogin(t *testing.T) {
	onSmallSite(t, three(noHA), func(w *world, admin *controller) {
		w.must("pve1", `pct stop 102; rm -f /root/.ssh/id_*; ssh-keygen -q -t rsa -N "" -f /root/.ssh/id_rsa`)
		admin.requirePlan(refused, "migration_network:pve1")
		_, out := admin.run("status", "-i", w.path("site.hcl"))
		require.Contains(w.t, out, "would be refused: migration_network:pve1")
	})
}

func TestAFirewalledVMTakesItsConnectionsAlong(t *testing.T) {
	onSmallSite(t, three(noHA), func(w *world, admin *controller) {
		w.must("pve1", `cd /etc/pve/qemu-server; sed -i '/^net0/d' 100.conf 101.conf
			echo 'net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,firewall=1' >>100.conf; echo 'net0: virtio=BC:24:11:00:00:02,bridge=vmbr0' >>101.conf`)
		code, out := admin.upgrade()
		require.Equal(w.t, done, code, out)
		dropping := w.must("pve1", "grep -rl 'connections might get dropped' /var/log/pve/tasks")
		require.Contains(w.t, dropping, "qmigrate:101")
		require.NotContains(w.t, dropping, "qmigrate:100")
	})
}

// A later release adds values to the lists that pxrun knows. The plan names each, and refuses only if the run could do harm.
func TestAnUnknownValueOfAClosedListIsSafe(t *testing.T) {
	const (
		disk    = " >>/etc/pve/storage.cfg; echo 'scsi5: later:vm-100-disk-5,size=1G' >>/etc/pve/qemu-server/100.conf"
		manager = " /etc/pve/ha/manager_status"
		check   = `systemctl stop pveproxy; mkdir -p /usr/local/sbin; cat >/usr/local/sbin/pvesh <<'S'; chmod +x /usr/local/sbin/pvesh
#!/bin/sh
case "$*" in *lxc/102/migrate*) ;; *) exec /usr/bin/pvesh "$@" ;; esac
echo '{"running":1,"allowed-nodes":[],"not-allowed-nodes":{"pve2":{"novel":1},"pve3":{"novel":1}}}'
S`
	)
	for name, c := range map[string]struct {
		pve, script string
		code        int
	}{
		"a content type":          {nine, `printf '\ndir: later\n\tpath /srv\n\tshared 1\n\tcontent novel\n'` + disk, done},
		"a storage type":          {nine, `printf '\nnovel: later\n\tcontent images\n'` + disk, refused},
		"a lock":                  {nine, "echo 'lock: novel' >>/etc/pve/qemu-server/100.conf", refused},
		"an HA guest's state":     {nine, `sed -i 's/"started"/"novel"/'` + manager, refused},
		"an HA node's state":      {nine, `sed -i 's/"online"/"novel"/'` + manager, refused},
		"an HA command":           {nine, `echo '{"novel":"vm:101"}' >>/etc/pve/ha/crm_commands`, done},
		"a container's obstacles": {firstNine, check, refused},
	} {
		t.Run(name, func(t *testing.T) {
			onSmallSite(t, three(func(s *shape) { s.pve, s.master = c.pve, "pve1" }), func(w *world, admin *controller) {
				_, err := w.lab.AddFault(lab.Fault{Kind: "ha-hang", Target: "pve1", Value: "crm"}) // It would rewrite its files.
				require.NoError(w.t, err)
				w.must("pve1", c.script)
				code, plan := admin.runbook("plan", "-v")
				require.Equal(w.t, c.code, code, plan)
				if !strings.Contains(c.script, "crm_commands") {
					require.Contains(w.t, plan, "novel")
					return
				}
				_, status := admin.run("status", "-v", "-i", w.path("site.hcl")) // The queue decides nothing in a plan.
				require.Contains(w.t, status, "novel")
			})
		})
	}
	t.Run("a Ceph release", func(t *testing.T) {
		step, _ := ceph.StepTo("tentacle")
		require.Contains(t, step.JudgeNode(map[string]string{"pve-manager": firstNine, "ceph-base": "99.2.0-pve1"}).Saw, "99.2.0")
	})
}

func TestScenarioCephUmbrellaIsMaintained(t *testing.T) {
	onSmallSite(t, shape{nodes: 3, current: 3, pve: firstNine, ceph: true, out: 1}, func(w *world, admin *controller) {
		w.useCeph("21.2.0-pve1")
		w.publishAll("ceph=21.2.1-pve1")
		w.onSite(admin, "apply rolling_upgrade --auto-approve --arg soak=0s")
		require.NotContains(w.t, w.must("pve1", "ceph versions"), "21.2.0")
		require.NotContains(w.t, w.onSite(admin, "status"), "newer than")
		code, out := admin.run("plan", "ceph_upgrade", "--arg", "to=umbrella", "-i", w.path("site.hcl"))
		require.NotEqual(w.t, done, code, out)
	})
}

func TestAFirstCephWarnsOfItsEndOfSupport(t *testing.T) {
	const install = "runbook \"install\" {\ntask \"ceph_install\" \"packages\" { repository = \"no-subscription\" }\n}\n"
	for version, warns := range map[string]bool{"9.1.8": true, firstNine: false} {
		t.Run(version, func(t *testing.T) {
			s := bare(install)
			s.pve = version
			onSmallSite(t, s, func(w *world, admin *controller) {
				w.lab.AdvanceTo(time.Date(2027, 1, 2, 0, 0, 0, 0, time.UTC))
				require.Equal(w.t, warns, strings.Contains(w.onSite(admin, "plan install"), "support for Ceph squid ended on 2026-10-31"))
			})
		})
	}
}
