package upgrade

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// Two kinds of housekeeping precede an upgrade:
//
//  1. The apt pins that block rolled-back versions are brought up to date (package rejected).
//  2. Old kernels are removed on request, to free space.
//
// Both affect the upgrade. For example, a new kernel may fit into /boot only after an old one is gone. So each step
// returns its changes together with the package state that they will leave, and the upgrade is planned for that state.
//
// The pins become outdated when the package lists or the installed packages change. A node keeps the previous kernel that has
// worked. That need not be the second newest, which it may never have booted.

// housekeeping updates a host's blocked versions and removes its old kernels. The task packages_download or upgrade
// does this before its own work, whichever runs first.
type housekeeping struct {
	allow         []string // the blocked packages that the user allows again
	hold          []string // the argument hold
	removeKernels bool
}

// planBefore returns the changes of the housekeeping, followed by the task's own changes, which planTask plans.
func (h housekeeping) planBefore(
	ctx context.Context, t module.Target, planTask func(packages.State) ([]module.Change, error),
) ([]module.Change, error) {
	host := t.Host().Name
	state, err := readUnbound(ctx, t, host, h.hold...) // LimitToRunVersions later applies the run's pinned and tested versions
	if err != nil {
		return nil, err
	}
	if _, installing := state.Running(packages.UpgradeJob); installing { // it is too late for housekeeping
		return planTask(minorUpgrade.LimitToRunVersions(t, host, state))
	}
	pinChanges, state := h.planPinUpdate(t, host, state)
	kernelChanges, state := h.planKernelRemoval(ctx, t, host, state)
	state = minorUpgrade.LimitToRunVersions(t, host, state)
	if err := rejected.Report(ctx, t, host, state, h.allow); err != nil {
		return nil, err
	}
	taskChanges, err := planTask(state)
	if err != nil {
		return nil, err
	}
	return slices.Concat(pinChanges, kernelChanges, taskChanges), nil
}

// planPinUpdate plans step 1.
func (h housekeeping) planPinUpdate(t module.Target, host string, s packages.State) ([]module.Change, packages.State) {
	_, updatedByEarlierTask := rejected.PlannedPinUpdate(t, host)
	pinsOutdated := s.AptPinsOutdated() && !updatedByEarlierTask
	changes := rejected.Plan(host, s.Boot, pinsOutdated, h.allow) // Boot.Rejected has all blocked versions
	return changes, s.Allowing(h.allow)
}

// planKernelRemoval plans step 2, unless the host's upgrade has already begun.
func (h housekeeping) planKernelRemoval(
	ctx context.Context, t module.Target, host string, s packages.State,
) ([]module.Change, packages.State) {
	dpkgUnfinished := s.Interrupted || len(s.Unfinished) > 0
	installedByThisRun := summaryOfRun(t, s).Packages
	upgradeBegun := dpkgUnfinished || len(installedByThisRun) > 0
	if !h.removeKernels || upgradeBegun {
		return nil, s
	}
	candidates := approvedKernels(t, findOldKernels(ctx, t, host, s))
	old := apt.Removable(ctx, t, host, candidates)
	if len(old) == 0 {
		return nil, s
	}
	return []module.Change{removeKernels(host, s, old)}, s.Without(old)
}

// approvedKernels keeps only the kernels whose removal the approved plan shows. A kernel that has become old during
// the run is left for the next run.
func approvedKernels(t module.Target, old packages.OldKernels) packages.OldKernels {
	approved := t.Situation().Approved
	if !t.Performing() || len(approved) == 0 {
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

// removeKernels returns the change that purges the old kernels. Its Intent lets approvedKernels and later tasks see them.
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

// afterHousekeeping returns s as it will be after the housekeeping that earlier tasks have planned.
func afterHousekeeping(t module.Target, host string, s packages.State) packages.State {
	if allowed, pinUpdatePlanned := rejected.PlannedPinUpdate(t, host); pinUpdatePlanned {
		s = s.Allowing(allowed)
	}
	for _, old := range forecast.Each[packages.OldKernels](forecast.Of(t).On(host)) {
		s = s.Without(old)
	}
	return s
}

// downloadPlanned reports whether an earlier task downloads packages for the task's host. All changes of the module
// packages_download are marked as Downloads, even holds, pin updates and kernel removals. These download nothing, and do not
// count.
func downloadPlanned(t module.Target) bool {
	return forecast.Of(t).On(t.Host().Name).Some(func(c forecast.Change) bool {
		_, updatesAptPins := forecast.Value[rejected.PinUpdate](c)
		_, removesKernels := forecast.Value[packages.OldKernels](c)
		_, holds := forecast.Value[plannedHolds](c)
		return c.Does(forecast.Downloads) && !updatesAptPins && !removesKernels && !holds
	})
}

// readRefreshed reads a host's packages after a refresh of the package lists. New lists may contain more versions that
// must be blocked, so it also updates apt's pins.
func readRefreshed(ctx context.Context, t module.Target, host string, hold ...string) (packages.State, error) {
	const rounds = 20 // apt shows only one such version at a time
	s, err := readPackagesOf(ctx, t, host, hold...)
	for round := 0; err == nil && s.AptPinsOutdated() && round < rounds; round++ {
		if err := rejected.MergeAndUpdatePins(ctx, t, host, s.Boot.Rejected); err != nil {
			return s, err
		}
		s, err = readPackagesOf(ctx, t, host, hold...)
	}
	return s, err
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

// pinUpdateMayChangeVersions reports whether updating apt's pins may still change the versions that the upgrade installs.
func pinUpdateMayChangeVersions(s packages.State) bool {
	versionsFixed := s.Terms.Pinned
	return s.NewPinsMayChangeUpgrade() && !versionsFixed
}

// blockedVersionsFirst is the explanation that a plan shows in that case.
const blockedVersionsFirst = "apt's list of blocked versions is updated first, so the versions may differ"

// findOldKernels lists the kernels that may be purged.
func findOldKernels(ctx context.Context, t module.Target, host string, s packages.State) packages.OldKernels {
	// A large system journal is slow to search, so first check without the history whether there is anything to remove.
	if len(s.OldKernels()) == 0 {
		return nil
	}
	booted, err := readBootedKernels(ctx, t, host)
	if err != nil {
		t.Warn(host, "no old kernel is removed, because the list of earlier boots cannot be read: "+err.Error())
		return nil
	}
	s.Boot.Booted = append(s.Boot.Booted, booted...) // from this list, OldKernels chooses the kernel to keep
	return s.OldKernels()
}

// bootHistoryProbe prints "kernel VERSION" from the record of pxrun's last reboot (sentFile), and "Linux version VERSION"
// for each boot in the system journal. The record survives a volatile or rotated journal. journalctl exits with 1 if no
// line matches.
var bootHistoryProbe = transport.Command{Timeout: 3 * time.Minute, Script: `grep -s '^kernel ' ` + sentFile + `
journalctl -q --no-pager -o cat -g '^Linux version ' _TRANSPORT=kernel PRIORITY=5 || [ $? = 1 ]`}

var bootedKernel = lazy.Compile(`(?m)^(?:kernel|Linux version) (\S+)`)

// readBootedKernels returns the versions of the kernels that a node has run, oldest first.
func readBootedKernels(ctx context.Context, t module.Target, host string) (versions []string, _ error) {
	history, err := members.Exec(ctx, t, host, bootHistoryProbe)
	if err != nil {
		return nil, err
	}
	for _, match := range bootedKernel.FindAllStringSubmatch(history.Out(), -1) {
		versions = append(versions, match[1])
	}
	return versions, nil
}
