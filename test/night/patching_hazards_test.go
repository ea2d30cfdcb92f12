package night_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func (n *night) inside(host, script string) {
	n.t.Helper()
	require.Zero(n.t, n.shell(n.t.Context(), host, script), script)
}

func TestAGuestStaysOnItsRelease(t *testing.T) {
	for name, c := range map[string]struct {
		script string
		want   module.PatchResult
	}{
		"stable":            {"true", module.PatchNotPatched},
		"held base-files":   {"apt-mark hold base-files", module.PatchNotPatched},
		"a rolling release": {"sed -i /^VERSION_ID/d /etc/os-release", module.PatchUpdated},
	} {
		t.Run(name, func(t *testing.T) {
			patching(t, func(t *testing.T, n *night) {
				require.NoError(t, n.labs[0].AddUpdates([]string{"in200"}, "base-files=14.1"))
				n.inside("in200", c.script)
				ann := n.laptop("ann")
				if c.want == module.PatchUpdated {
					ann.expectPatch(patchCommand(), 0, c.want, module.PatchUpdated)
					return
				}
				const problem = "patching:ct200:other_release"
				require.Equal(t, problem, rowOf(t, ann.expectPatch(patchCommand(), exitFailed, c.want, module.PatchUpdated), 200).Problem)
				require.Contains(t, ann.must("plan", "guest_upgrade", "--arg=guests=[200]"), problem)
				ann.expectPatch(patchCommand("--accept", problem), 0, c.want)
				require.False(t, n.isPatched(200))
				require.Zero(t, n.tasksOf(200, "snapshot"))
			})
		})
	}
}

func TestAResumeDoesNotInstallTheNextRelease(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		ann := n.laptop("ann")
		ann.expectPatch(patchCommand("--arg=check=test -e /root/repaired || "+untilUpgrade), exitFailed, module.PatchFailed)
		n.inside("in200", "touch /root/repaired")
		n.inside("in201", "touch /root/repaired")
		require.NoError(t, n.labs[0].AddUpdates([]string{"in200"}, "base-files=14.1"))
		out := ann.expectPatch([]string{"resume", "--auto-approve", "--json"}, exitFailed)
		require.Equal(t, "patching:ct200:other_release", rowOf(t, out, 200).Problem)
		require.NotContains(t, n.file("in200", "/var/log/dpkg.log"), "14.1")
		require.True(t, n.isPatched(201))
	})
}

func TestTheDownloadMayLeaveTooLittleSpace(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.offerKernel("in201")
		n.fault(lab.Fault{Kind: "boot-full", Target: "in201", Match: "^apt-get .*--download-only"})
		out := n.laptop("ann").expectPatch(patchCommand(), exitFailed, module.PatchUpdated, module.PatchNotPatched)
		require.Equal(t, "patching:vm201:disk_full", rowOf(t, out, 201).Problem)
		require.False(t, n.isPatched(201))
	})
}

// offerKernel publishes an update that brings a new kernel.
func (n *night) offerKernel(host string) {
	const kernel = "linux-image-6.12.9-amd64"
	n.labs[0].Machine(host).Publish(machine.Package{Name: kernel, Version: "1", Repo: "debian"})
	n.labs[0].Machine(host).Publish(machine.Package{Name: "sudo", Version: "1.9.17p2-1", Repo: "debian", Depends: []string{kernel}})
}

func TestAKernelIsInstalledOnlyWithSpaceInBoot(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		for i := range 3 {
			version := fmt.Sprintf("6.12.%d-amd64", i)
			files := map[string]string{"/boot/vmlinuz-" + version: "kernel", "/boot/initrd.img-" + version: "initramfs"}
			n.labs[0].Machine("in201").Publish(machine.Package{Name: "linux-image-" + version, Version: "1", Repo: "debian", Files: files})
			n.inside("in201", fmt.Sprintf("apt-get update && apt-get -y install linux-image-%s && apt-mark auto linux-image-%[1]s", version))
		}
		n.fault(lab.Fault{Kind: "boot-full", Target: "in201"})
		ann := n.laptop("ann")
		ann.expectPatch(patchCommand(), 0, module.PatchUpdated, module.PatchUpdated) // These updates bring no kernel.

		n.offerKernel("in201")
		row := rowOf(t, ann.expectPatch(patchCommand(), exitFailed, module.PatchUpToDate, module.PatchNotPatched), 201)
		require.Equal(t, "patching:vm201:disk_full", row.Problem)
		require.NotContains(t, n.file("in201", "/var/log/dpkg.log"), "6.12.9")

		_, fix, _ := strings.CutLast(row.Detail, ": ")
		n.inside("in201", "echo y | "+fix)
		ann.expectPatch(patchCommand(), 0, module.PatchUpToDate, module.PatchUpdated)
	})
}

func TestAConfinedAgentIsNamed(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.inside("in201", "rm /etc/debian_version; echo >/usr/bin/dnf")
		n.labs[0].Machine("in201").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
			if !slices.Equal(p.Argv, []string{"cat", "/proc/self/attr/current"}) {
				return 0, false
			}
			p.Println("system_u:system_r:virt_qemu_ga_t:s0")
			return 0, true
		})
		out := n.laptop("ann").expectPatch(patchCommand(), exitFailed, module.PatchUpdated, module.PatchNotPatched)
		require.Equal(t, "patching:vm201:selinux", rowOf(t, out, 201).Problem)
	})
}

func TestANewRunRepairsAnInterruptedDpkg(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.fault(lab.Fault{Kind: "hang", Target: "in200", Phase: "apt:setup"})
		ann := n.laptop("ann")
		ann.start(patchCommand()...)
		n.until(func() bool { return n.labs[0].Faults()[0].Hits > 0 })
		ann = ann.kill()
		ann.ask("pve1", "pct stop 200; pct start 200")
		n.pass(10 * time.Minute)
		require.NotEmpty(t, ann.ask("pve1", "pct exec 200 -- dpkg --audit"))
		ann.must("release", "--all")
		ann.expectPatch(patchCommand(), 0, module.PatchUpdated, module.PatchUpdated)
		ann.requirePatched()
	})
}

func TestAGuestWithoutSystemdFailsWhenItsTimeIsUp(t *testing.T) {
	patching(t, func(t *testing.T, n *night) {
		n.afterUpgrade("systemctl", 1)
		began := time.Now()
		out := n.laptop("ann").expectPatch(patchCommand("--arg=healthy_within=10s"), exitFailed, module.PatchFailed, module.PatchNotAttempted)
		require.Less(t, time.Since(began), 2*time.Minute)
		require.NotEmpty(t, rowOf(t, out, 200).Packages)
		require.True(t, n.hasSnapshot())
	})
}
