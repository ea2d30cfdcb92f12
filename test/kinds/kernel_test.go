package kinds_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

func TestKernelSettingsReachTheRunningKernel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 3)
		defer s.close()
		boots := func() (ids []string) {
			for _, node := range []string{"pve1", "pve2", "pve3"} {
				ids = append(ids, s.lab.Machine(node).BootID())
			}
			return ids
		}
		pxrun := func(code int, args ...string) string { return s.expect(code, append(args, "-i", s.dir)...) }
		task := fmt.Sprintf(`task "kernel" "tuning" {
  hosts            = ["pve1", "pve2"]
  arguments        = ["console=tty0", "console=ttyS0,115200"]
  remove_arguments = ["quiet"]
  module_options   = { kvm = { ignore_msrs = 1 } }
  zfs_arc_max      = "4GiB"
  pin              = %q
}
`, s.lab.Machine("pve1").Kernel())
		s.declare(task + `task "rolling_reboot" "nodes" {}`)
		require.Contains(t, pxrun(0, "plan", "site", "-v"), "reboot: kernel settings")

		// The task stops between the files and the initramfs.
		s.declare(task)
		s.shell(`printf '#!/bin/sh\nexit 1\n' >/usr/local/sbin/update-initramfs; chmod +x /usr/local/sbin/update-initramfs`)
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code, out)
		require.Contains(t, pxrun(engine.ExitRefused, "plan", "rolling_reboot"), "boot:unfinished")
		s.shell("rm /usr/local/sbin/update-initramfs")
		require.Contains(t, pxrun(0, "apply", "site", "--auto-approve"), "finish an interrupted change")
		out = pxrun(0, "status")
		require.Regexp(t, `Reboots due: 2 \(pve1, pve2\)\s+Pinned kernel: \S+-pve \(pve1, pve2\)`, out)

		// The loader of pve1 gets other arguments than its files have.
		s.shell(`f=/etc/default/grub; cp $f /root/grub; echo GRUB_CMDLINE_LINUX_DEFAULT= >$f; update-grub; proxmox-boot-tool refresh; cp /root/grub $f`)
		before := boots()
		code, out = s.run("apply", "rolling_reboot", "--auto-approve", "--arg", `canary_nodes=["pve1"]`, "-i", s.dir)
		require.NotZero(t, code, out)
		require.Regexp(t, `these\s+kernel\s+settings\s+are\s+not\s+in\s+effect:\s+argument\s+console`, out)
		require.Equal(t, before[1:], boots()[1:])

		pxrun(0, "apply", "site", "--auto-approve")
		pxrun(0, "apply", "rolling_reboot", "--auto-approve")
		require.NotEqual(t, before[1], boots()[1])
		require.Equal(t, before[2], boots()[2], "it needs no reboot")
		s.shell(`grep -q 'root=.* ro console=tty0 console=ttyS0,115200$' /proc/cmdline; grep -qx Y /sys/module/kvm/parameters/ignore_msrs
grep -qx 4294967296 /sys/module/zfs/parameters/zfs_arc_max`)
		require.Contains(t, pxrun(0, "status"), "Reboots due: none")
		pxrun(0, "plan", "site", "--detailed-exitcode")

		// One run reboots a node again for settings that follow its first reboot.
		s.declare(`task "repository" "packages" {
  pve          = "no-subscription"
  ceph         = "no-subscription"
  ceph_release = "squid"
}`)
		pxrun(0, "apply", "site", "--auto-approve")
		s.declare(`task "rolling_reboot" "first" { reboot = "always" }
task "kernel" "more" { arguments = ["iommu=pt"] }
task "rolling_upgrade" "second" {}`)
		pxrun(0, "apply", "site", "--auto-approve")
		s.shell("grep -q iommu=pt /proc/cmdline")

		s.inventory += `runbook "rolling_reboot" {
  cluster = cluster.lab
  task "command" "own" { run = "true" }
}
`
		s.declare(task)
		require.NotContains(t, pxrun(0, "plan", "rolling_reboot", "-v"), "evacuate", "the site's own runbook wins")
	})
}
