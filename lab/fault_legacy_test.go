package lab_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab"
)

func TestScenarioLegacyFaultsDoTheirHarmOnlyOn9(t *testing.T) {
	t.Parallel()
	const restart = "qm stop 100 && qm start 100 && qm status 100 | grep running"
	for _, c := range []struct{ kind, value, upgraded, work, harm string }{
		{"storage-plugin", "", "pve1", restart, "ExamplePlugin"},
		{"storage-patched", "local-lvm", "pve1", restart, "unknown iscsi provider"},
		{"thin-check", "", "pve1", restart, "manual repair"},
		{"passthrough-driver", "100", "pve1", "systemctl restart nvidia-vgpu-mgr; " + restart, "mediated device"},
		{"container-systemd", "200", "pve1", "pct start 200 && pct stop 200", "old systemd"},
		{"sysctl-conf", "", "pve1", "grep -c 1 /proc/sys/net/ipv4/ip_forward", "0"},
		{"maxfiles", "", "pve1", "for i in 1 2 3; do vzdump 200 --storage local; done; n=$(pvesm list local | grep -c vzdump); echo kept $n; [ $n = 2 ]", "kept 5"},
		{"migration-mtu", "100", "pve2", "qm migrate 100 pve2 --online --with-local-disks && ssh -o StrictHostKeyChecking=no 192.0.2.12 qm migrate 100 pve1 --online --with-local-disks", "online migrate failure"},
	} {
		t.Run(c.kind, func(t *testing.T) {
			onRelease8(t, func(t *testing.T, l *lab.Lab) {
				_, err := l.AddFault(lab.Fault{Kind: c.kind, Target: "pve1", Value: c.value})
				require.NoError(t, err)
				out, errs, code := sh(t, l, "pve1", c.work)
				require.Zero(t, code, out+errs)
				_, err = l.AddFault(lab.Fault{Kind: "version", Target: c.upgraded, Value: "9.3.1"})
				require.NoError(t, err)
				l.Machine(c.upgraded).SetKernel("7.0.14-30-pve")
				out, errs, code = sh(t, l, "pve1", c.work)
				require.NotZero(t, code)
				require.Contains(t, out+errs, c.harm)
			})
		})
	}
}

func TestProcessGroupHangFencesNodesWithHAServices(t *testing.T) {
	onRelease8(t, func(t *testing.T, l *lab.Lab) {
		_, errs, code := sh(t, l, "pve1", "ha-manager add vm:100 && sleep 60")
		require.Zero(t, code, errs)
		boot := l.Machine("pve1").BootID()
		_, err := l.AddFault(lab.Fault{Kind: "cpg-hang"})
		require.NoError(t, err)
		out, _, _ := sh(t, l, "pve3", "timeout 3 ls /etc/pve/nodes; echo $?; corosync-quorumtool -s | grep Quorate:")
		require.Regexp(t, `^124\nQuorate: +Yes`, out)
		require.NoError(t, l.Clock().Sleep(t.Context(), 3*time.Minute))
		require.NotEqual(t, boot, l.Machine("pve1").BootID())
		out, _, _ = sh(t, l, "pve1", "timeout 3 ls /etc/pve/nodes")
		require.Contains(t, out, "pve3")
	})
}

func TestProgramsThatPrepareAMajorUpgrade(t *testing.T) {
	onRelease8(t, func(t *testing.T, l *lab.Lab) {
		l.Guests().SetSystemd(200, 252)
		const flag = "lvs --noheadings --separator : -o lv_full_name,autoactivation | grep vm-"
		for _, step := range [][2]string{
			{"tar -czf /root/a --one-file-system -C / etc && tar -tzf /root/a | grep -e ^etc/pve/ -e ^etc/hosts$", "etc/hosts\netc/pve/\n"},
			{"tar -czf /root/b -C /etc/pve . && tar -tf /root/b | grep 100.conf", "./nodes/pve1/qemu-server/100.conf\n"},
			{"tar -cf /root/c /missing; echo $?; tar -xf /root/b; echo $?", "2\n2\n"},
			{"cd /var/lib/pve-cluster; sqlite3 config.db '.backup /root/d' && cmp config.db /root/d && echo same", "same\n"},
			{"pct start 200; cd /proc/$(lxc-info -n 200 -p -H); readlink exe; grep -o 'shared-.*' maps", "/usr/lib/systemd/systemd\nshared-252.so\n"},
			{flag + "; lvchange --setautoactivation n pve/vm-100-disk-0; " + flag, "  pve/vm-100-disk-0:enabled\n  pve/vm-100-disk-0:\n"},
			{"pvesm set local --maxfiles 2 && pvesm set local --delete maxfiles && grep -c maxfiles /etc/pve/storage.cfg", "0\n"},
		} {
			out, errs, _ := sh(t, l, "pve1", step[0])
			require.Equal(t, step[1], out, errs)
		}
	})
}
