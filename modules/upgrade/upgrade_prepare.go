package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/expect"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/sourcegraph/conc/iter"
)

// Before apt installs anything on a host, the module upgrade prepares it in four steps:
//
//  1. Download the host's packages.
//  2. If no earlier task had downloaded them, download those of the later hosts too, so that a failure shows early.
//  3. If the host was not drained, check that the downloaded packages need no drain.
//  4. Check the gates of the cluster (upgrade_install_gates.go).
//
// A run pins the versions that it installs on each host, so that it does not install a package that is published later.
// minorUpgrade.Pin stores them in the run's saved settings; they have nothing to do with apt's pins. A host can also be limited
// to the versions that were tested on a staging cluster, which is upgraded first.
//
// Below, s is the state of the host's packages. s.Terms says whether the versions are pinned or tested, s.Upgrade is apt's
// simulation, and s.Objections lists reasons not to upgrade, such as a full disk. heading is the title of any refusal.

// prepare downloads the host's planned package versions, and checks the gates right before the upgrade.
func (a upgradeArgs) prepare(ctx context.Context, t module.Target, heading string, s packages.State) (packages.State, error) {
	host := t.Host().Name
	// Several nodes must not be upgraded together, because packages restart corosync.
	if refusals := together(t, host); len(refusals) > 0 {
		return s, refusals
	}
	wasAlreadyDownloaded := s.IsDownloaded()
	s, err := a.downloadPackages(ctx, t, host, s)
	if err != nil || s.Upgrade.Nothing() {
		return s, err
	}
	if !wasAlreadyDownloaded {
		if err := a.downloadForLaterHosts(ctx, t); err != nil {
			return s, err
		}
	}
	if notDrained := expect.KeptInPlace(t, host); notDrained {
		if rs := refuseIfDrainNeeded(host, heading, s.Demand(s.Upgrade).Drain); len(rs) > 0 {
			return s, rs
		}
	}
	return s, a.checkClusterGates(ctx, t, heading, s)
}

// downloadPackages fetches the host's planned package versions. It first refreshes apt's package lists if they are too old.
// Once the run has pinned the versions, s.ListAge is set to zero, so the lists are not refreshed again.
func (a upgradeArgs) downloadPackages(ctx context.Context, t module.Target, host string, s packages.State) (packages.State, error) {
	heading := "upgrade " + host
	objections := func(s packages.State) packages.Objections { return s.Objections(a.limits()) }
	if s.ListAge > a.MaxAge {
		var err error
		if s, err = a.refreshBeforeDownload(ctx, t, host, heading, s); err != nil {
			return s, err
		}
	}
	fixedByThisRun, fixedByStagingCluster := s.Terms.Pinned, s.Terms.Tested != nil
	if !fixedByThisRun && !fixedByStagingCluster {
		// Install nothing newer than what the run has pinned for the other nodes.
		s = minorUpgrade.LimitToClusterVersions(t, host, s)
	}
	simulated := s.Unknown == ""
	if s.Upgrade.Nothing() && simulated {
		// Record that this run installs nothing on the host.
		minorUpgrade.Pin(t, packages.Node{Name: host, State: s})
		return s, nil
	}
	if rs := refused(host, heading, objections(s)); len(rs) > 0 {
		return s, rs
	}
	// The downloader checks apt's final choice of packages for objections again, and prepares the rollback.
	mayGetOtherVersions := a.Other
	downloader := minorStock(t, host, heading, a.Hold, mayGetOtherVersions, a.limits(), objections)
	return downloader.Download(ctx, t, host, s)
}

// refreshBeforeDownload fetches new package lists and reads the host again. It refuses if the host's repositories are wrong.
func (a upgradeArgs) refreshBeforeDownload(
	ctx context.Context, t module.Target, host, heading string, s packages.State,
) (packages.State, error) {
	if rs := refused(host, heading, s.Objections(a.limits()).Only("sources")); len(rs) > 0 {
		return s, rs
	}
	if err := refreshLists(ctx, t, host, heading); err != nil {
		return s, err
	}
	return readRefreshed(ctx, t, host, a.Hold...)
}

// downloadForLaterHosts runs on the first host of a rolling block. It fetches the packages that packages_download has
// not fetched for the other hosts, before any host is changed. An unreadable host is skipped until its own upgrade.
func (a upgradeArgs) downloadForLaterHosts(ctx context.Context, t module.Target) error {
	b := t.Block()
	isFirstHost := b != nil && len(b.Done)+len(b.Away) == 0 // no other host has finished (Done) or is in progress (Away)
	if !isFirstHost {
		return nil
	}
	hosts := module.TaskHosts(t)
	_, err := iter.Mapper[string, struct{}]{MaxGoroutines: 64}.MapErr(b.Later, func(host *string) (none struct{}, _ error) {
		if !slices.Contains(hosts, *host) {
			return none, nil
		}
		s, err := readPackagesOf(ctx, t, *host, a.Hold...)
		if err != nil || !a.canDownloadEarly(s) {
			return none, nil //nolint:nilerr // the host's own upgrade reports the error
		}
		_, err = a.downloadPackages(ctx, t, *host, s)
		return none, err
	})
	return err
}

// canDownloadEarly reports whether a host's packages are known before its own upgrade begins.
func (a upgradeArgs) canDownloadEarly(s packages.State) bool {
	if _, running := s.Running(packages.UpgradeJob); running || s.Interrupted || len(s.Unfinished) > 0 {
		return false // an earlier installation must finish first
	}
	if len(a.Rejected) > 0 || (a.OldKernels && len(s.OldKernels()) > 0) {
		return false // blocked versions or old kernels are handled first, which changes what apt installs
	}
	return !s.AptPinsOutdated()
}
