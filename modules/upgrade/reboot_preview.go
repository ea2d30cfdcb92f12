package upgrade

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file checks the gates of a reboot in the plan. gates.NextBoot must consider a new kernel that is not installed yet, so
// it gets a prediction (a boot.Ahead) from the changes that earlier tasks have planned.

// previewReboot evaluates the gates (safety checks) of a reboot during planning, although earlier tasks have yet to
// run. The user then learns of a lasting problem before anything is installed. A problem is a refusal if the run is
// certain to meet it, and otherwise a warning.
//
// It does nothing if the node is drained first, because the drain makes the same checks in previewGates.
func previewReboot(ctx context.Context, t module.Target, args rebootArgs, expected module.PlannedReboot) (refusals module.Refusals) {
	host := t.Host().Name
	if t.Performing() || t.Host().Cluster == "" || expected.Likelihood == module.RebootNotExpected {
		return nil
	}
	earlier := forecast.Of(t)
	// A rolling block plans its drain after its other tasks, so the earlier changes do not include that drain.
	drainedByBlock := t.Tasks().RunsEarlierInBlock("drain", host)
	if drainedByBlock || earlier.May(forecast.Drains|forecast.Joins) || mayBeDrained(ctx, t, host) {
		return nil
	}
	condition := "" // when a problem stops the run; empty if it always does
	switch {
	case expected.Likelihood != module.RebootCertain:
		condition = "if a reboot is needed"
	case earlier.Some(mayOpenGates):
		condition = unlessRepaired
	}
	options := gateOptionsOf(ctx, t, host, args)
	// Clients finds the guests on other nodes that use a storage which this node exports.
	facts := gates.Read(ctx, t, host, gates.ReadOptions{Away: options.Away, NoGuests: true, Clients: true})
	for _, verdict := range gates.PreviewUndrained(facts, options) {
		refusals = append(refusals, reportPreview(t, verdict, host, options.Gate, condition)...)
	}
	return refusals
}

// mayOpenGates reports whether an earlier change might fix a problem that the gates find. Any change might, such as a
// user's command, except downloads, upgrades and kernel settings.
func mayOpenGates(c forecast.Change) bool {
	_, setsKernel := forecast.Value[kernel.NeedsReboot](c)
	return !setsKernel && !c.CacheOnly && !c.Does(forecast.Upgrades|forecast.Downloads)
}

// checkRebootGatesOnce is for the plan of a reboot that depends on no earlier task. It does not wait for a closed gate.
func checkRebootGatesOnce(ctx context.Context, t module.Target, node string, args rebootArgs) module.Refusals {
	o, _ := withRebootOutage(ctx, t, node, gateOptionsOf(ctx, t, node, args)) // the gates refuse a cluster that cannot be read
	return gates.Look(ctx, t, node, o).Refusals(o.Gate)
}

// planNextBoot refuses the plan if the node would not boot correctly. repin means that the calling task repairs the boot loader's
// default before the reboot.
func planNextBoot(ctx context.Context, t module.Target, host string, repin bool) module.Refusals {
	earlier := forecast.Of(t).On(host)
	checkedLater := t.Performing() && t.Block() != nil // A running rolling block checks just before the node goes down.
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
	return gates.NextBoot(ctx, t, host, ahead)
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
