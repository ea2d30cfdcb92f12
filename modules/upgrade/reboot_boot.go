package upgrade

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// Before a node goes down, gates.NextBoot checks that it would come up again. Suppose that a plan upgrades a node and then
// reboots it. The check must then consider the new kernel, which is not installed yet. This file predicts such packages from the
// changes that earlier tasks have planned, and gives the prediction (a boot.Ahead) to the check.

// planNextBoot refuses the plan if the node would not boot correctly. repin means that the calling task repairs the boot loader's
// default before the reboot.
func planNextBoot(ctx context.Context, t module.Target, host string, acceptedWarnings map[string]string, repin bool) module.Refusals {
	earlier := forecast.Of(t).On(host)
	checkedLater := module.Performing(t) && t.Block() != nil // A running rolling block checks just before the node goes down.
	if checkedByEarlierTask := earlier.Will(forecast.RepairsBoot); checkedByEarlierTask || checkedLater {
		return nil
	}
	ahead := plannedBootChanges(earlier)
	ahead.Repin = repin
	// NoVersionTest means that the versions to be installed have run before, as in a rollback.
	if rollsPackagesBack := ahead.Packages && rollbacks.Tolerates(t).NoVersionTest; rollsPackagesBack {
		ahead.Drivers = true // The old kernel has already run with its drivers, so skip the check for missing DKMS modules.
		ahead.Unsure = false // No unknown kernel can arrive.
	}
	return gates.NextBoot(ctx, t, host, acceptedWarnings, ahead)
}

// plannedBootChanges returns which boot-related packages the earlier changes will install on a host.
func plannedBootChanges(earlier forecast.Earlier) (ahead boot.Ahead) {
	ahead.Packages = earlier.Will(forecast.Upgrades)
	for c, versions := range forecast.Each[forecast.Packages](earlier) {
		if !c.Does(forecast.Upgrades) {
			continue
		}
		if isInstallation(c) && !hasKnownVersions(c) {
			ahead.Unsure = true // Newer package lists may add a kernel.
		}
		for name := range versions {
			ahead.Grub = ahead.Grub || strings.HasPrefix(name, "grub-")
			ahead.Kernel = ahead.Kernel || kernelPackage.MatchString(name)
			ahead.Drivers = ahead.Drivers || driverPackage.MatchString(name)
			if m := imagePackage.FindStringSubmatch(name); m != nil {
				ahead.Image = newest(ahead.Image, m[1]) // a kernel release, such as 6.8.12-4-pve
			}
		}
		if _, arrive := versions["proxmox-headers-"+ahead.Image]; arrive {
			ahead.Headers = true // DKMS can build the drivers for that kernel
		}
	}
	return ahead
}

var (
	kernelPackage = lazy.Compile(`^(proxmox|pve)-kernel-[0-9]`)                // includes metapackages: proxmox-kernel-6.8
	imagePackage  = lazy.Compile(`^proxmox-kernel-([0-9].*-pve)(?:-signed)?$`) // proxmox-kernel-6.8.12-4-pve-signed
	driverPackage = lazy.Compile(`^(proxmox|pve)-headers-|-dkms$`)             // proxmox-headers-6.8, r8168-dkms
)
