//go:build e2e

package kinds_test

import (
	"context"
	"flag"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/pxrun/pxrun/test/internal/vm"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var fallbackBoots = flag.String("boots", "", "try these boots under each boot loader: all, or some of "+allBoots)

// allBoots ends with the one that leaves the machine on the new kernel.
const allBoots = "cut,panic,no-root,no-network,emergency,hang,unloadable,good"

// fallbackLoaders share the boots: how a kernel fails does not depend on who has started it.
var fallbackLoaders = map[string]struct{ install, boots string }{
	"grub": {boots: "cut,panic,no-network,good"},
	"systemd-boot": {boots: "cut,no-root,hang,good", install: `
		cut -d ' ' -f 2- /proc/cmdline >/etc/kernel/cmdline
		cp /usr/lib/systemd/boot/efi/systemd-bootx64.efi /mnt/EFI/BOOT/BOOTX64.EFI`},
	"esp-grub": {install: `
		cp -r /boot/grub /mnt
		grub-mkimage -O x86_64-efi -p '(,gpt1)/grub' -o /mnt/EFI/BOOT/BOOTX64.EFI part_gpt fat`},
}

// badBoots have the archive of image/second.sh, a further script, and what the console shows.
var badBoots = map[string]struct{ archive, script, console string }{
	"panic":      {"panic", "", "Kernel panic"},
	"no-root":    {"no-root", "", "Gave up waiting for root"},
	"hang":       {"hang", "", "the kernel hangs"},
	"unloadable": {"none", "echo damaged >/boot/vmlinuz-$new", ""},
	"no-network": {"none", "mv $driver /opt/second", ""},
	"emergency": {"none", `echo '/dev/sdf /srv ext4 x-systemd.device-timeout=90' >>/etc/fstab
		mke2fs -q -F -t ext4 /dev/sdf
		sed -i "s|^/dev/sdf|UUID=$(blkid -o value -s UUID /dev/sdf)|" /etc/fstab`, "emergency mode"}, // it lacks SCSI
}

func eachFallback(t *testing.T, image vm.Image) {
	for name, loader := range fallbackLoaders {
		if *fallbackBoots != "" {
			loader.boots = strings.Replace(*fallbackBoots, "all", allBoots, 1)
		}
		if loader.boots == "" {
			continue
		}
		t.Run("fallback-"+name, func(t *testing.T) {
			t.Parallel()
			f := fallbackStory{newRealChassis(t, image)}
			if *heldMachine == "" {
				f.install(loader.install)
			}
			for boot := range strings.SplitSeq(loader.boots, ",") {
				t.Log(time.Now().Format(time.TimeOnly), boot)
				within := "30m"
				if boot == "no-network" || boot == "emergency" { // these wait for a quarter of it
					within = "12m"
				}
				f.declare("task \"reboot\" \"r\" {\nfallback_kernel = true\nreturn_within = \"" + within + "\"\n}")
				switch boot {
				case "cut":
					f.cutWhileArming()
				case "good":
					f.goodKernelWithoutController()
				default:
					f.badKernel(boot)
				}
			}
		})
	}
}

type fallbackStory struct{ realChassis }

// sh runs a script that knows both kernels.
func (f fallbackStory) sh(script string) {
	f.t.Helper()
	f.shell(`new=$(cat /opt/second/version) old=$(cat /opt/second/first)
		driver=/usr/lib/modules/$new/kernel/drivers/net/virtio_net.ko
		set -x
		` + script)
}

func (f fallbackStory) install(loader string) {
	files, err := vm.SecondKernel(f.t.Context(), f.t.Logf)
	require.NoError(f.t, err)
	require.NoError(f.t, f.m.Copy(f.t.Context(), files))
	f.shell(`uname -r >/opt/second/first
		rm /etc/modules-load.d/zfs.conf /etc/systemd/system/multi-user.target.wants/zfs.target
		chmod -x /etc/grub.d/05* /etc/grub.d/[23]*`)
	if loader != "" {
		f.shell("mount /dev/vda1 /mnt" + loader + `
			umount /mnt
			echo 3C2A-91F4 >/etc/kernel/proxmox-boot-uuids
			proxmox-boot-tool refresh
			sync`)
		f.restart(true)
	}
}

// offer makes the second kernel the default, as its installation does, and forgets its earlier failures.
func (f fallbackStory) offer(archive, script string) {
	f.sh(`cd /opt/second
		[ -e $driver ] || mv virtio_net.ko $driver
		sed -i '/ .srv /d' /etc/fstab
		cp vmlinuz /boot/vmlinuz-$new
		cat ` + archive + `.cpio good >/boot/initrd.img-$new
		` + script + `
		rm -f /var/lib/pxrun/rejected /var/lib/pxrun/kernel-stay
		proxmox-boot-tool kernel unpin
		proxmox-boot-tool refresh`)
}

// apply runs the reboot. Once the console shows a text, it calls then, which can end the controller.
func (f fallbackStory) apply(console string, then func(kill func())) (code int, _ string) {
	var out testkit.Transcript
	streams := f.streams(&out)
	ctx, ended := context.WithCancel(f.t.Context())
	var beside sync.WaitGroup
	printed := len(f.m.Console())
	streams.Signals = func(to chan<- os.Signal) func() {
		kill := func() {
			for range 3 {
				select {
				case to <- os.Interrupt:
				case <-ctx.Done():
				}
			}
		}
		beside.Go(func() {
			if f.m.AwaitConsole(ctx, printed, console) == nil {
				then(kill)
			}
		})
		return func() {}
	}
	code = judged.Main(f.t, []string{"apply", "site", "--auto-approve", "-i", f.dir}, streams, f.lab)
	ended()
	beside.Wait()
	require.Contains(f.t, f.m.Console()[printed:], console, out.String())
	return code, out.String()
}

func (f fallbackStory) bootID() string {
	return strings.TrimSpace(f.shell("cat /proc/sys/kernel/random/boot_id"))
}

func (f fallbackStory) badKernel(name string) {
	bad := badBoots[name]
	f.offer(bad.archive, bad.script)
	code, out := f.apply(bad.console, func(func()) {
		if name == "hang" {
			assert.NoError(f.t, f.m.CutPower(f.t.Context()))
		}
	})
	require.NotZero(f.t, code, out)
	require.Contains(f.t, out, "has failed on pve1")
	f.sh(`test "$(uname -r)" = $old; grep -x $old /etc/kernel/proxmox-boot-pin; grep $new /var/lib/pxrun/rejected`)
	f.nothingIsLeft()
}

// cutWhileArming cuts the power before the last step, when the attempt is written and has not got its name yet.
func (f fallbackStory) cutWhileArming() {
	f.offer("hang", `cat >/usr/local/bin/mv <<-'END'
		#!/bin/sh
		case $2 in */pxrun.env | */pxrun-2*) echo half armed >/dev/console; sleep 600 ;; esac
		exec /usr/bin/mv "$@"
		END
		chmod +x /usr/local/bin/mv`)
	before := f.bootID()
	f.apply("half armed", func(kill func()) {
		assert.NoError(f.t, f.m.CutPower(f.t.Context()))
		kill()
	})
	require.NoError(f.t, f.m.AwaitBoot(f.t.Context(), before))
	f.sh(`rm /usr/local/bin/mv; test "$(uname -r)" = $old`)
	f.expect(0, "release", "last")
	f.sh("test ! -e /var/lib/pxrun/rejected; test ! -e /etc/kernel/proxmox-boot-pin")
	f.nothingIsLeft()
}

func (f fallbackStory) goodKernelWithoutController() {
	f.offer("none", "")
	before := f.bootID()
	f.apply("Restarting system", func(kill func()) { kill() })
	require.NoError(f.t, f.m.AwaitBoot(f.t.Context(), before))
	tried := f.bootID()
	// The guard has ended. What is left is a timer, which this does not wait for.
	f.sh(`test "$(uname -r)" = $new
		test "$(systemctl show -P SubState pxrun-fallback)" = exited
		grep -x 30 /proc/sys/kernel/panic
		systemctl start --wait pxrun-fallback-rest.service
		grep -x 0 /proc/sys/kernel/panic
		grep -x $old /etc/kernel/proxmox-boot-pin`)
	f.expect(0, "resume", "--auto-approve")
	require.Equal(f.t, tried, f.bootID())
	f.sh("test ! -e /var/lib/pxrun/rejected; test ! -e /etc/kernel/proxmox-boot-pin")
	f.nothingIsLeft()
}

func (f fallbackStory) nothingIsLeft() {
	require.Empty(f.t, f.shell(`mount /dev/vda1 /mnt
		find /mnt /boot/grub /etc/systemd/system /var/lib/pxrun -mindepth 1 \
			'(' -name 'pxrun*' -o -name 'custom.cfg*' -o -name kernel-pin -o -name kernel-fallback ')'
		grep -s pxrun /mnt/loader/loader.conf || :
		systemctl list-units --failed --no-legend 'pxrun*' 'systemd-bless*'
		umount /mnt`))
}
