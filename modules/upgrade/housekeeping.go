package upgrade

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// Two kinds of housekeeping precede an upgrade. Versions that were rolled back are blocked with apt pins (package
// rejected), and these pins must be brought up to date. Old kernels are removed on request, to free space. Both affect
// what apt can install, so the upgrade is planned for the package state after them.

// housekeeping updates a host's blocked versions and removes its old kernels. The task packages_download or upgrade
// does this before its own work, whichever runs first.
type housekeeping struct {
	allow         []string // the blocked packages that the user allows again
	removeKernels bool
}

// planBefore plans the housekeeping. It then calls planTask to plan the task's own changes for the resulting package
// state.
func (h housekeeping) planBefore(
	ctx context.Context, t module.Target, planTask func(packages.State) ([]module.Change, error),
) ([]module.Change, error) {
	host := t.Host().Name
	state, err := readUnbound(ctx, t, host) // everything that apt offers
	if err != nil {
		return nil, err
	}
	if _, running := state.Running(packages.UpgradeJob); running { // an installation is in progress, so it is too late for housekeeping
		return planTask(minorUpgrade.LimitToRunVersions(t, host, state))
	}
	_, pinUpdatePlanned := rejected.PlannedPinUpdate(t, host)
	pinsOutdated := state.AptPinsOutdated() && !pinUpdatePlanned
	changes := rejected.Plan(host, state.Boot, pinsOutdated, h.allow) // Boot.Rejected has all blocked versions
	state = state.Allowing(h.allow)
	dpkgUnfinished := state.Interrupted || len(state.Unfinished) > 0
	installedByThisRun := summaryOfRun(t, state).Packages
	upgradeBegun := dpkgUnfinished || len(installedByThisRun) > 0
	if h.removeKernels && !upgradeBegun {
		candidates := approvedKernels(t, findOldKernels(ctx, t, host, state))
		if old := apt.Removable(ctx, t, host, candidates); len(old) > 0 {
			changes = append(changes, removeKernels(host, state, old))
			state = state.Without(old)
		}
	}
	state = minorUpgrade.LimitToRunVersions(t, host, state)
	if err := rejected.Report(ctx, t, host, state, h.allow); err != nil {
		return nil, err
	}
	taskChanges, err := planTask(state)
	if err != nil {
		return nil, err
	}
	return append(changes, taskChanges...), nil
}

// afterHousekeeping is the state of a host after the housekeeping of the plan's earlier tasks.
func afterHousekeeping(t module.Target, host string, s packages.State) packages.State {
	if allowed, pinUpdatePlanned := rejected.PlannedPinUpdate(t, host); pinUpdatePlanned {
		s = s.Allowing(allowed)
	}
	for _, old := range forecast.Each[packages.OldKernels](forecast.Of(t).On(host)) {
		s = s.Without(old)
	}
	return s
}

// downloadPlanned reports whether an earlier task fetches something for the task's host. Every change of the module
// packages_download has the effect Downloads, so its housekeeping must be excluded.
func downloadPlanned(t module.Target) bool {
	return forecast.Of(t).On(t.Host().Name).Some(func(c forecast.Change) bool {
		_, updatesAptPins := forecast.Value[rejected.PinUpdate](c)
		_, removesKernels := forecast.Value[packages.OldKernels](c)
		return c.Does(forecast.Downloads) && !updatesAptPins && !removesKernels
	})
}

// blockedVersionsFirst is the reason why an upgrade is a forecast if apt simulated it with outdated pins.
const blockedVersionsFirst = "apt's list of blocked versions is updated first, so the versions may differ"

// awaitsBlockedVersions reports whether updating apt's pins may still change the versions that the upgrade installs.
func awaitsBlockedVersions(s packages.State) bool {
	versionsFixed := s.Terms.Pinned
	return s.NewPinsMayChangeUpgrade() && !versionsFixed
}

// readRefreshed reads a host's packages after a refresh of the package lists. New lists may contain more versions that
// must be blocked, so it also updates apt's pins.
func readRefreshed(ctx context.Context, t module.Target, host string) (packages.State, error) {
	const rounds = 20 // apt shows only one such version at a time
	s, err := readPackagesOf(ctx, t, host)
	for round := 0; err == nil && s.AptPinsOutdated() && round < rounds; round++ {
		if err := rejected.MergeAndUpdatePins(ctx, t, host, s.Boot.Rejected); err != nil {
			return s, err
		}
		s, err = readPackagesOf(ctx, t, host)
	}
	return s, err
}

// approvedKernels keeps only the kernels whose removal the approved plan shows. A kernel that has become old during
// the run is left for the next run.
func approvedKernels(t module.Target, old packages.OldKernels) packages.OldKernels {
	approved := module.SituationOf(t).Approved
	if !module.Performing(t) || len(approved) == 0 {
		return old
	}
	maps.DeleteFunc(old, func(kernel string, _ []string) bool {
		return !slices.ContainsFunc(approved, func(c module.Change) bool {
			shown, _ := forecast.Carried[packages.OldKernels](c)
			return c.Host == t.Host().Name && shown[kernel] != nil
		})
	})
	return old
}

func removeKernels(host string, s packages.State, old packages.OldKernels) module.Change {
	before := map[string]any{}
	for _, name := range old.Packages() {
		before[name] = s.Versions[name]
	}
	return module.Change{
		ID: host + "/kernels", Host: host, Action: module.Delete, Before: before, Intent: old,
		Summary: "remove old kernels: " + strings.Join(old.Names(), ", "),
		Apply: func(ctx context.Context, t module.Target) error {
			if err := apt.PurgeKernels(ctx, t, host, old); err != nil {
				return err
			}
			return reconcilePins(ctx, t, s)
		},
	}
}

// reconcilePins removes the apt pins and the kernel pin that a package change has made unnecessary, and restores a
// kernel pin that an update of the boot loader has dropped. before is the state before the package change.
func reconcilePins(ctx context.Context, t module.Target, before packages.State) error {
	hasBlockedVersions := len(before.Boot.Rejected) > 0
	hasKernelPin := before.Boot.PinBlocksNewKernels()
	if !hasBlockedVersions && !hasKernelPin {
		return nil
	}
	return rejected.UpdatePins(ctx, t, t.Host().Name)
}
