package upgrade

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// A plan must say whether a node will be drained and rebooted, before any package is installed. For example, an update
// with a new kernel needs a reboot. The modules upgrade and downgrade therefore attach a packages.Demand to each planned
// installation, and the modules drain and reboot add these demands up. A demand has these fields:
//
//	Reboot, MayReboot  why the node will need a reboot afterwards, or may need one
//	Ends, MayEnd       the node's present reasons for a reboot that the installation removes, or may remove
//	Drain              why the guests must leave even without a reboot
//	Fencing            those reasons in Drain that hold only where HA may reset the node
//	Foreign            the packages that are not known to come from Debian or Proxmox, which also require a drain
//	Ceph               whether Ceph's daemons need a restart
//	Unsure             whether the installation may include packages that are not known yet

// demand returns the demand of an upgrade. allPackagesKnown is the result of installsOnlyShownPackages.
func (a upgradeArgs) demand(ctx context.Context, t module.Target, s packages.State, allPackagesKnown bool) packages.Demand {
	withoutHeld := s.Upgrade // versions that the run has pinned before a hold still include the held packages
	withoutHeld.Installs = lists.Filter(s.Upgrade.Installs, func(c packages.Change) bool { return !slices.Contains(s.Held, c.Name) })
	d := demandOf(ctx, t, s, withoutHeld)
	d.Unsure = !allPackagesKnown

	// A reboot is only possible, and not certain, if the package that needs it may drop out of the upgrade: because of a hold,
	// because the list is an estimate from the versions that another cluster has tested, or because the repositories change.
	sourcesWillChange := planned(t, forecast.Sources)
	holdsPackages := len(withoutHeld.Installs) < len(s.Upgrade.Installs)
	packagesMayDropOut := holdsPackages || s.EstimatedFromStaging() || sourcesWillChange
	if packagesMayDropOut {
		d.MayReboot = slices.Concat(d.Reboot, d.MayReboot)
		d.Reboot = nil
	}
	return d
}

// installsOnlyShownPackages reports whether a planned upgrade lists every package that it may install. If the change is
// only a forecast, its Code says what must happen first.
func installsOnlyShownPackages(c module.Change, s packages.State) bool {
	if c.Code == reasons.OutdatedPins { // apt's list of blocked versions is updated first, which may unblock a package
		return !s.NewPinsMayAddPackages()
	}
	isForecast := c.Predicted != ""
	onlyAwaitsDownload := c.Code == reasons.AfterDownload
	return !isForecast || onlyAwaitsDownload
}

// demand returns the demand of a rollback. Removals need no drain, because they only remove what the upgrade has added.
func (plan rollback) demand(ctx context.Context, t module.Target) packages.Demand {
	d := demandOf(ctx, t, plan.state, packages.Simulation{Installs: plan.Packages.Installs})
	const newerKernelInstalled = "kernel" // the code of that reason for a reboot
	if kernelToPin := plan.Kernel; kernelToPin != "" {
		d.Ends = append(d.Ends, newerKernelInstalled)
		if kernelToPin != plan.state.Boot.Running {
			d.Reboot = lists.AppendNew([]string{"kernel " + kernelToPin}, d.Reboot...)
		}
	}
	isKernel := func(c packages.Change) bool { return kernelPackage.MatchString(c.Name) }
	if slices.ContainsFunc(plan.Packages.Removes, isKernel) {
		d.MayEnd = append(d.MayEnd, newerKernelInstalled)
	}
	if len(plan.RemoveAfterReboot) > 0 {
		d.MayReboot = append(d.MayReboot, "the running kernel is removed")
	}
	return d
}

// demandOf returns the demand of an installation that apt has simulated. Finding the foreign packages costs a command, so
// it is done only while a rolling block is planned, and only if the node is not already exempt from a drain.
func demandOf(ctx context.Context, t module.Target, s packages.State, sim packages.Simulation) packages.Demand {
	d, host := s.Demand(sim), t.Host().Name
	if block := t.Block(); block != nil && block.Planning && !t.Upgrade().KeptInPlace(host) {
		d.Foreign = readForeignPackages(ctx, t, host, s, sim)
	}
	return d
}

// readForeignPackages asks apt where the packages of an installation come from, and returns the foreign ones.
func readForeignPackages(ctx context.Context, t module.Target, host string, s packages.State, sim packages.Simulation) []string {
	candidates := s.PossiblyThirdParty(sim)
	if len(candidates) == 0 {
		return nil
	}
	names := lists.Map(candidates, func(c packages.Change) string { return c.Name })
	policy := transport.Command{Argv: append([]string{"apt-cache", "policy"}, names...), Timeout: time.Minute}
	r, _ := members.Try(ctx, t, host, policy) // without an answer, every candidate counts as foreign
	return s.Foreign(candidates, r.Out())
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
		sum.Fencing = lists.AppendNew(sum.Fencing, d.Fencing...)
		sum.Foreign = lists.AppendNew(sum.Foreign, d.Foreign...)
		sum.Ends = append(sum.Ends, d.Ends...)
		sum.MayEnd = append(sum.MayEnd, d.MayEnd...)
	}
	return sum
}

// isInstallation tells the change that runs apt from the other changes of its task, such as holds and repairs.
func isInstallation(c forecast.Change) bool { return c.ID == c.Host+"/"+packages.UpgradeJob }
