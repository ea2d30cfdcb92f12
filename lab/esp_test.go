package lab_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const (
	firstESP, secondESP = "/dev/disk/by-uuid/3C2A-91F4", "/dev/disk/by-uuid/7D10-5E22"
	// bootToolFuncs has add VERSION…, which installs kernels, and held DEVICE, which prints those on a partition.
	bootToolFuncs = `add() { for k; do echo kernel >/boot/vmlinuz-$k-pve; update-initramfs -c -k $k-pve >/dev/null || return; done; }
held() { echo $(fsck.fat -n -l $1 | sed -n 's/.*vmlinuz-\(.*\)-pve/\1/p'); }
`
)

// withTwoESPs starts a lab whose pve1 boots through proxmox-boot-tool. run gives the output and the status of a script there.
func withTwoESPs(t *testing.T) (l *lab.Lab, run func(script string) (string, int)) {
	t.Helper()
	spec := threeNodes()
	spec.Hosts[0].ESP = true
	l = build(t, spec)
	run = func(script string) (string, int) {
		out, _, code := sh(t, l, "pve1", bootToolFuncs+script)
		return out, code
	}
	_, code := run("touch " + secondESP + "; proxmox-boot-tool init " + secondESP + " grub")
	require.Zero(t, code)
	return l, run
}

func TestBootToolCopiesOnlySomeKernels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, run := withTwoESPs(t)
		const refresh = "; proxmox-boot-tool refresh"
		for _, step := range []struct{ script, want string }{
			{"add 6.17.1-1 6.17.1-2", "6.17.1-2 6.17.2-1"},
			{"add 6.17.3-1 6.17.4-1", "6.17.2-1 6.17.3-1 6.17.4-1"},
			{"proxmox-boot-tool kernel pin 6.17.1-1-pve" + refresh, "6.17.1-1 6.17.2-1 6.17.3-1 6.17.4-1"},
			{"proxmox-boot-tool kernel unpin; proxmox-boot-tool kernel add 6.17.1-2-pve" + refresh, "6.17.1-2 6.17.2-1 6.17.3-1 6.17.4-1"},
		} {
			_, code := run(step.script)
			require.Zero(t, code, step.script)
			out, _ := run("held " + firstESP + "; held " + secondESP)
			require.Equal(t, step.want+"\n"+step.want+"\n", out, step.script)
		}
	})
}

func TestBootToolCutsAFileOnAFullPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, run := withTwoESPs(t)
		addFault(t, l, lab.Fault{Kind: "esp-full", Target: "pve1"})
		_, code := run("add 6.17.4-1")
		require.Equal(t, 1, code)
		out, code := run("held " + secondESP + "; grub-fstest " + firstESP + " cmp /initrd.img-" + newKernel + " /boot/initrd.img-" + newKernel)
		require.Equal(t, "6.17.2-1\n", out, "the tool stops at the first partition")
		require.Equal(t, 1, code)
		require.Equal(t, oldKernel+"\n", restart(t, l, false), "the menu was not written")

		run("mount -t vfat " + firstESP + " /mnt; truncate -s 2 /mnt/initrd.img-" + oldKernel + "; umount /mnt; systemctl reboot")
		require.NoError(t, l.Clock().Sleep(t.Context(), 5*time.Minute))
		require.False(t, l.Machine("pve1").Up())
	})
}

func TestBootToolSkipsADeadDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, run := withTwoESPs(t)
		_, code := run("echo damaged >" + firstESP + "; add 6.17.4-1")
		require.Zero(t, code)
		require.Equal(t, newKernel+"\n", restart(t, l, false))
	})
}
