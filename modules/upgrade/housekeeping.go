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

// housekeeping updates a host's blocked versions and removes its old kernels. The task packages_download or upgrade
// does this before its own work, whichever runs first.
type housekeeping struct {
	allow         []string
	removeKernels bool
}

// planBefore plans the housekeeping. It then calls own to plan the task's changes for the resulting package state.
func (h housekeeping) planBefore(
	ctx context.Context, t module.Target, own func(packages.State) ([]module.Change, error),
) ([]module.Change, error) {
	host := t.Host().Name
	s, err := readUnbound(ctx, t, host)
	if err != nil {
		return nil, err
	}
	if _, running := s.Running(Job); running {
		return own(minorUpgrade.Bind(t, host, s))
	}
	_, settled := rejected.Allowed(t, host)
	changes := rejected.Plan(host, s.Boot, s.Misinformed() && !settled, h.allow)
	s = s.Allowing(h.allow)
	begun := s.Interrupted || len(s.Unfinished) > 0 || len(summaryOfRun(t, s).Packages) > 0
	if h.removeKernels && !begun {
		if old := apt.Removable(ctx, t, host, approvedKernels(t, findOldKernels(ctx, t, host, s))); len(old) > 0 {
			changes, s = append(changes, removeKernels(host, s, old)), s.Without(old)
		}
	}
	s = minorUpgrade.Bind(t, host, s)
	if err := rejected.Report(ctx, t, host, s, h.allow); err != nil {
		return nil, err
	}
	more, err := own(s)
	if err != nil {
		return nil, err
	}
	return append(changes, more...), nil
}

// afterHousekeeping is the state of a host after the housekeeping of the plan's earlier tasks.
func afterHousekeeping(t module.Target, host string, s packages.State) packages.State {
	if words, settles := rejected.Allowed(t, host); settles {
		s = s.Allowing(words)
	}
	for _, old := range forecast.Each[packages.OldKernels](forecast.Of(t).On(host)) {
		s = s.Without(old)
	}
	return s
}

// downloadPlanned reports whether an earlier task fetches something for the task's host.
func downloadPlanned(t module.Target) bool {
	return forecast.Of(t).On(t.Host().Name).Some(func(c forecast.Change) bool {
		_, settles := forecast.Value[rejected.Settles](c)
		_, removes := forecast.Value[packages.OldKernels](c)
		return c.Does(forecast.Downloads) && !settles && !removes
	})
}

// blockedVersionsFirst is the reason why an upgrade is a forecast if apt simulated it with outdated pins.
const blockedVersionsFirst = "apt's list of blocked versions is updated first, so the versions may differ"

func awaitsBlockedVersions(s packages.State) bool { return s.MayOfferOthers() && !s.Terms.Pinned }

// readRefreshed reads a host's packages after a refresh of the package lists. New lists may contain more versions that
// must be blocked, so it also updates apt's pins.
func readRefreshed(ctx context.Context, t module.Target, host string) (packages.State, error) {
	const rounds = 20 // apt shows only one such version at a time
	s, err := readPackagesOf(ctx, t, host)
	for round := 0; err == nil && s.Misinformed() && round < rounds; round++ {
		if err := rejected.Spread(ctx, t, host, s.Boot.Rejected); err != nil {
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

// reconcilePins removes the pins that a package change has made unnecessary, and restores a pin that an update of the
// boot loader has dropped. before is the state before the package change.
func reconcilePins(ctx context.Context, t module.Target, before packages.State) error {
	if len(before.Boot.Rejected) == 0 && !before.Boot.Fixed() {
		return nil
	}
	return rejected.Settle(ctx, t, t.Host().Name)
}
