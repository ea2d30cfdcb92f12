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
// In a packages.State, Upgrade is apt's simulation, and objections are reasons not to upgrade, such as a full disk.
// heading is the title of any refusal.

// prepare downloads the host's planned package versions, and checks the gates right before the upgrade.
func (a upgradeArgs) prepare(ctx context.Context, t module.Target, heading string, s packages.State) (packages.State, error) {
	host := t.Host().Name
	if parallelInstalls := together(t, host); len(parallelInstalls) > 0 { // refused, because packages restart corosync
		return s, parallelInstalls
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
	if expect.KeptInPlace(t, host) { // not drained
		if rs := refuseIfDrainNeeded(host, heading, s.Demand(s.Upgrade).Drain); len(rs) > 0 {
			return s, rs
		}
	}
	return s, a.checkClusterGates(ctx, t, heading, s)
}

// downloadPackages fetches the host's planned package versions. It first refreshes old package lists, unless the
// versions are already fixed.
func (a upgradeArgs) downloadPackages(ctx context.Context, t module.Target, host string, s packages.State) (packages.State, error) {
	heading := "upgrade " + host
	objections := func(s packages.State) packages.Objections { return s.Objections(a.limits()) }
	if s.ListAge > a.MaxAge { // ListAge is zero once the versions are fixed
		var err error
		if s, err = a.refreshBeforeDownload(ctx, t, host, heading, s); err != nil {
			return s, err
		}
	}
	fixedByThisRun, fixedByStagingCluster := s.Terms.Pinned, s.Terms.Tested != nil
	if !fixedByThisRun && !fixedByStagingCluster {
		s = minorUpgrade.LimitToClusterVersions(t, host, s)
	}
	simulated := s.Unknown == ""
	if s.Upgrade.Nothing() && simulated { // record that this run installs nothing here
		minorUpgrade.Pin(t, packages.Node{Name: host, State: s})
		return s, nil
	}
	if rs := refused(host, heading, objections(s)); len(rs) > 0 {
		return s, rs
	}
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
	return readRefreshed(ctx, t, host)
}

// downloadForLaterHosts runs on the first host of a rolling block. It fetches the packages that packages_download has
// not fetched for the other hosts, before any host is changed. An unreadable host is skipped until its own upgrade.
func (a upgradeArgs) downloadForLaterHosts(ctx context.Context, t module.Target) error {
	b := t.Block()
	isFirstHost := b != nil && len(b.Done)+len(b.Away) == 0
	if !isFirstHost {
		return nil
	}
	hosts := module.TaskHosts(t)
	_, err := iter.Mapper[string, struct{}]{MaxGoroutines: 64}.MapErr(b.Later, func(host *string) (none struct{}, _ error) {
		if !slices.Contains(hosts, *host) {
			return none, nil
		}
		s, err := readPackagesOf(ctx, t, *host)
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
