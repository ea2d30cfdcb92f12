package upgrade

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/rejected"
)

// After a rollback, apt pins block the bad versions, so that the next upgrade does not install them again. The pins can
// become outdated when the package lists or the installed packages change. This file updates them after both events,
// and tells a plan whether a pending update of the pins makes its versions uncertain.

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
