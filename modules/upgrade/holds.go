package upgrade

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// plannedHolds is the forecast of a change that puts these packages on hold.
type plannedHolds []string

// simulateHolds returns a host's state as it will be once the packages of the argument hold are on hold.
func simulateHolds(ctx context.Context, t module.Target, host string, s packages.State, hold []string) (packages.State, error) {
	s = s.Holding(hold)
	if len(s.NewHolds) == 0 || s.Upgrade.Nothing() {
		return s, nil
	}
	r, err := members.Try(ctx, t, host, s.HoldProbe())
	return s.WithSimulation(r), err
}

// planHolds puts the new holds in place, except those of an earlier task.
func planHolds(t module.Target, s packages.State) []module.Change {
	host, names := t.Host().Name, s.NewHolds
	for _, earlier := range forecast.Each[plannedHolds](forecast.Of(t).On(host)) {
		names = lists.Without(names, earlier...)
	}
	if len(names) == 0 {
		return nil
	}
	return []module.Change{{
		ID: host + "/hold", Host: host, Summary: "put on hold: " + strings.Join(names, ", "), Action: module.Update,
		Before: []string{}, After: names, Intent: plannedHolds(names),
		Apply: func(ctx context.Context, t module.Target) error {
			return members.Do(ctx, t, host, transport.Command{Argv: append([]string{"apt-mark", "hold"}, names...), Mutates: true})
		},
	}}
}

// planHoldsBeforeUpgrade lets a download set the holds of the upgrade that follows, so that no node is drained only for a hold.
func planHoldsBeforeUpgrade(t module.Target, s packages.State) []module.Change {
	upgradeFollows := t.Tasks().NextModule(t.Host().Name, string(minorUpgrade)) != ""
	if !upgradeFollows || s.Interrupted || len(s.Busy) > 0 { // apt-mark needs dpkg
		return nil
	}
	return planHolds(t, s)
}

func warnOfUnmatchedHolds(t module.Target, s packages.State, hold []string) {
	if unmatched := s.UnmatchedHolds(hold); len(unmatched) > 0 {
		t.Warn(t.Host().Name, "hold: no installed package matches "+humanize.Few(unmatched, 10)+`; such an entry holds nothing, so use a package's exact name, or "kernel"`)
	}
}
