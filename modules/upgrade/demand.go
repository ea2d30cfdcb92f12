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
	untraced := s.PossiblyThirdParty(sim) // the packages that may come from a third party
	if len(untraced) == 0 {
		return d
	}
	names := lists.Map(untraced, func(c packages.Change) string { return c.Name })
	policy := transport.Command{Argv: append([]string{"apt-cache", "policy"}, names...), Timeout: time.Minute}
	r, _ := members.Try(ctx, t, host, policy) // without an answer, no origin is known
	d.Foreign = s.Foreign(untraced, r.Out())
	return d
}

// installsOnlyShownPackages reports whether an upgrade installs nothing but what its change shows.
func installsOnlyShownPackages(c module.Change, s packages.State) bool {
	// apt made this plan before its list of blocked versions was updated. Unblocking a version may add packages.
	if c.Code == reasons.OutdatedPins {
		return !s.NewPinsMayAddPackages()
	}
	isForecast := c.Predicted != ""
	onlyAwaitsDownload := c.Code == reasons.AfterDownload
	return !isForecast || onlyAwaitsDownload
}

// demand returns whether the upgrade requires a drain or a reboot. known means that no more packages will be added to
// the upgrade.
func (a upgradeArgs) demand(ctx context.Context, t module.Target, s packages.State, known bool) packages.Demand {
	sim := s.Upgrade
	sim.Installs = lists.Filter(sim.Installs, func(c packages.Change) bool { return !slices.Contains(a.Hold, c.Name) })
	d := demandOf(ctx, t, s, sim)
	d.Unsure = !known
	// Newer package lists only add packages to an upgrade. A hold, changed apt sources or the versions of a staging
	// cluster may also remove some.
	mayShrink := len(sim.Installs) < len(s.Upgrade.Installs) || s.EstimatedFromStaging() || planned(t, forecast.Sources)
	if mayShrink {
		d.Reboot, d.MayReboot = nil, slices.Concat(d.Reboot, d.MayReboot)
	}
	return d
}

// demand returns whether the rollback requires a drain or a reboot. Removals are ignored: those packages came with the
// upgrade, so no older guest depends on them.
func (b rollback) demand(ctx context.Context, t module.Target) packages.Demand {
	d := demandOf(ctx, t, b.state, packages.Simulation{Installs: b.Packages.Installs})
	// Ends and MayEnd list the present reasons for a reboot that the rollback removes.
	pinsOldKernel := b.Kernel != ""
	if pinsOldKernel {
		d.Ends = append(d.Ends, "kernel") // with the old kernel pinned, a newer one is no longer a reason to reboot
	}
	if slices.ContainsFunc(b.Packages.Removes, func(c packages.Change) bool { return kernelPackage.MatchString(c.Name) }) {
		d.MayEnd = append(d.MayEnd, "kernel")
	}
	if pinsOldKernel && b.Kernel != b.state.Boot.Running {
		d.Reboot = lists.AppendNew([]string{"kernel " + b.Kernel}, d.Reboot...)
	}
	if removesRunningKernel := len(b.RemoveAfterReboot) > 0; removesRunningKernel {
		d.MayReboot = append(d.MayReboot, "the running kernel is removed")
	}
	return d
}

// sumOfDemands combines the reasons for a drain or a reboot from several changes. The result is Unsure if an
// installation declares no demand.
func sumOfDemands(changes forecast.Earlier) (sum packages.Demand) {
	sum.Unsure = changes.Awaits(forecast.Upgrades)
	for c := range changes.All() {
		d, declared := forecast.Value[packages.Demand](c)
		installs := c.Does(forecast.Upgrades) && c.ID == c.Host+"/"+Job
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
