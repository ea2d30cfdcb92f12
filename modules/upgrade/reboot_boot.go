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

// Before the modules reboot and handover let a node go down, gates.NextBoot checks that it would come up again. A plan
// makes this check before the upgrade is installed, so it must also say which kernels, drivers and boot loaders will
// have arrived by then. A boot.Ahead holds that prediction.

// planNextBoot refuses the plan if the node would not boot correctly. While a rolling block runs, this check is
// postponed until just before the node goes down. repin means that the task repairs the boot loader's default.
func planNextBoot(ctx context.Context, t module.Target, host string, acceptedWarnings map[string]string, repin bool) module.Refusals {
	earlier := forecast.Of(t).On(host)
	checkedLater := module.Performing(t) && t.Block() != nil
	if earlier.Will(forecast.RepairsBoot) || checkedLater {
		return nil
	}
	ahead := plannedBootChanges(earlier)
	ahead.Repin = repin
	if ahead.Packages && rollbacks.Tolerates(t).NoVersionTest {
		// This is a rollback, which returns to a kernel that has already run with its drivers.
		ahead.Drivers = true // skips the check for missing DKMS modules
		ahead.Unsure = false // no unknown kernel can arrive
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
			ahead.Unsure = true
		}
		for name := range versions {
			ahead.Grub = ahead.Grub || strings.HasPrefix(name, "grub-")
			ahead.Kernel = ahead.Kernel || kernelPackage.MatchString(name)
			ahead.Drivers = ahead.Drivers || driverPackage.MatchString(name)
			if m := imagePackage.FindStringSubmatch(name); m != nil {
				ahead.Image = newest(ahead.Image, m[1]) // the exact version, which a kernel's metapackage does not give
			}
		}
		if _, arrive := versions["proxmox-headers-"+ahead.Image]; arrive {
			ahead.Headers = true // DKMS can build the drivers for that kernel
		}
	}
	return ahead
}

var (
	kernelPackage = lazy.Compile(`^(proxmox|pve)-kernel-[0-9]`)
	imagePackage  = lazy.Compile(`^proxmox-kernel-([0-9].*-pve)(?:-signed)?$`)
	driverPackage = lazy.Compile(`^(proxmox|pve)-headers-|-dkms$`)
)
