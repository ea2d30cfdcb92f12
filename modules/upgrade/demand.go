package upgrade

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/expect"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The "demand" of a package installation (packages.Demand) lists the reasons why it needs a drain or a reboot, such as
// a new kernel. The modules upgrade and downgrade attach a demand to their planned changes. The modules drain and
// reboot add these up with sumOfDemands, to predict their own work.

// demandOf returns the demand of the installation that apt has simulated. A package of unknown origin (Foreign)
// requires a drain. Origins cost another command, so they are read only while the decision to drain is still open.
func demandOf(ctx context.Context, t module.Target, s packages.State, sim packages.Simulation) packages.Demand {
	d, host := s.Demand(sim), t.Host().Name
	block := t.Block() // nil outside a rolling block
	drainIsUndecided := block != nil && block.Planning && !expect.KeptInPlace(t, host)
	if !drainIsUndecided {
		return d
	}
	uncertain := s.PossiblyThirdParty(sim)
	if len(uncertain) == 0 {
		return d
	}
	names := lists.Map(uncertain, func(c packages.Change) string { return c.Name })
	policy := transport.Command{Argv: append([]string{"apt-cache", "policy"}, names...), Timeout: time.Minute}
	r, _ := members.Try(ctx, t, host, policy) // without an answer, no origin is known
	d.Foreign = s.Foreign(uncertain, r.Out())
	return d
}

// installsOnlyShownPackages reports whether an upgrade installs nothing but what its change shows. Only then is its
// demand certain: the result is the parameter known of upgradeArgs.demand.
func installsOnlyShownPackages(c module.Change, s packages.State) bool {
	// apt made this plan before its list of blocked versions was updated. Unblocking a version may add packages.
	if c.Code == reasons.OutdatedPins {
		return !s.NewPinsMayAddPackages()
	}
	isForecast := c.Predicted != ""
	onlyAwaitsDownload := c.Code == reasons.AfterDownload
	return !isForecast || onlyAwaitsDownload
}

// demand returns why the upgrade requires a drain or a reboot. known means that no more packages will be added to
// the upgrade.
func (a upgradeArgs) demand(ctx context.Context, t module.Target, s packages.State, known bool) packages.Demand {
	sim := s.Upgrade
	sim.Installs = lists.Filter(sim.Installs, func(c packages.Change) bool { return !slices.Contains(a.Hold, c.Name) })
	d := demandOf(ctx, t, s, sim)
	d.Unsure = !known
	// Newer package lists only add packages to an upgrade. A hold, the versions of a staging cluster or changed apt
	// sources may also remove some, and then the reboot is no longer certain.
	sourcesWillChange := planned(t, forecast.Sources)
	holdsPackages := len(sim.Installs) < len(s.Upgrade.Installs)
	if holdsPackages || s.EstimatedFromStaging() || sourcesWillChange {
		d.Reboot, d.MayReboot = nil, slices.Concat(d.Reboot, d.MayReboot)
	}
	return d
}

// demand returns why the rollback requires a drain or a reboot. Removals are ignored: those packages came with the
// upgrade, so no older guest depends on them.
func (plan rollback) demand(ctx context.Context, t module.Target) packages.Demand {
	d := demandOf(ctx, t, plan.state, packages.Simulation{Installs: plan.Packages.Installs})
	// Ends and MayEnd list the present reasons for a reboot that the rollback removes.
	pinsOldKernel := plan.Kernel != ""
	if pinsOldKernel {
		d.Ends = append(d.Ends, "kernel") // with the old kernel pinned, a newer one is no longer a reason to reboot
	}
	if slices.ContainsFunc(plan.Packages.Removes, func(c packages.Change) bool { return kernelPackage.MatchString(c.Name) }) {
		d.MayEnd = append(d.MayEnd, "kernel")
	}
	if pinsOldKernel && plan.Kernel != plan.state.Boot.Running {
		d.Reboot = lists.AppendNew([]string{"kernel " + plan.Kernel}, d.Reboot...)
	}
	if len(plan.RemoveAfterReboot) > 0 {
		d.MayReboot = append(d.MayReboot, "the running kernel is removed")
	}
	return d
}

// sumOfDemands combines the reasons for a drain or a reboot from several changes. The result is Unsure if an
// installation declares no demand.
func sumOfDemands(changes forecast.Earlier) (sum packages.Demand) {
	sum.Unsure = changes.Awaits(forecast.Upgrades) // an upgrade task is not planned yet
	for c := range changes.All() {
		d, declared := forecast.Value[packages.Demand](c)
		installs := c.Does(forecast.Upgrades) && isInstallation(c)
		sum.Unsure = sum.Unsure || d.Unsure || (installs && !declared)
		sum.Ceph = sum.Ceph || d.Ceph
		sum.Reboot = lists.AppendNew(sum.Reboot, d.Reboot...)
		sum.MayReboot = lists.AppendNew(sum.MayReboot, d.MayReboot...)
		sum.Drain = lists.AppendNew(sum.Drain, d.Drain...)
		sum.Foreign = lists.AppendNew(sum.Foreign, d.Foreign...)
		sum.Ends = append(sum.Ends, d.Ends...)
		sum.MayEnd = append(sum.MayEnd, d.MayEnd...)
	}
	return sum
}

// isInstallation tells the change that runs apt from the other changes of its task, such as holds and repairs.
func isInstallation(c forecast.Change) bool { return c.ID == c.Host+"/"+packages.UpgradeJob }
