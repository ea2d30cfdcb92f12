package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// The module upgrade_check compares the versions that the nodes would have after an upgrade. That is pointless while
// apt's view of the available versions is about to change. So in three cases, the comparison becomes a change that runs later:
//
//  1. An earlier task will refresh the package lists of some nodes. The other nodes may then need a refresh too.
//  2. Some nodes are outdated: their lists lack versions that another node has seen. They are refreshed first.
//  3. An earlier task will write new apt pins, which change the versions that are blocked after a rollback. No refresh is needed.
//
// Change.Predicted tells the user why a change is only a forecast, and Change.Code tells later tasks the same.
// module.Untouched marks an error as having left the node unchanged.

// planDelayedComparison returns the changes for the first of the three cases that applies, or nothing if the nodes can
// be compared now.
func (a upgradeCheckArgs) planDelayedComparison(t module.Target, nodes []packages.Node) []module.Change {
	compareLater := module.Change{
		ID: "versions", Action: module.Run, Imperative: true,
		Asks:    true, // it changes nothing, and only decides whether the run may continue
		Summary: "check that all nodes can be upgraded to the same versions", Predicted: "package lists are fetched first",
		Apply: func(ctx context.Context, t module.Target) error { return module.Untouched(a.recheck(ctx, t)) },
	}
	outdated := a.nodesWithOldLists(nodes)
	fetching := lists.Filter(nodes, func(n packages.Node) bool { return refreshPlanned(t, n.Name) })
	if len(fetching) > 0 {
		return append(a.forecastRefreshes(t, nodes, fetching, outdated), compareLater)
	}
	if changes := a.planOutdatedRefreshes(t, nodes, outdated); len(changes) > 0 {
		return append(changes, compareLater)
	}
	if slices.ContainsFunc(nodes, func(n packages.Node) bool { return awaitsAptPins(t, n.Name) }) {
		compareLater.Predicted = blockedVersionsFirst
		compareLater.Code = reasons.OutdatedPins
		return []module.Change{compareLater}
	}
	return nil
}

// forecastRefreshes handles case 1, in which an earlier task refreshes the nodes in fetching. Those may find newer
// packages, so each other node gets a conditional refresh.
func (a upgradeCheckArgs) forecastRefreshes(t module.Target, nodes, fetching []packages.Node, outdated []string) (changes []module.Change) {
	for _, n := range nodes {
		if refreshPlanned(t, n.Name) {
			continue
		}
		c := a.planRefresh(n.Name)
		c.Predicted = "only if the other nodes find newer packages"
		upgradedBeforeOthers := slices.ContainsFunc(fetching, n.IsAheadOf)
		if upgradedBeforeOthers && !slices.Contains(outdated, n.Name) {
			c.Predicted = upgradedAlready
			c.Code = reasons.AlreadyUpgraded
		}
		changes = append(changes, c)
	}
	return changes
}

// upgradedAlready describes the refresh of a node that an earlier run has upgraded. The other nodes will probably only
// catch up with that node, so the plan expects neither new lists nor an upgrade there.
const upgradedAlready = "the node is already upgraded; if other nodes find even newer packages, you must create a new plan"

// planOutdatedRefreshes handles case 2. It skips a node that may lag only because its old apt pins still block a version.
func (a upgradeCheckArgs) planOutdatedRefreshes(t module.Target, nodes []packages.Node, outdated []string) (changes []module.Change) {
	for _, n := range nodes {
		heldBackByPins := awaitsAptPins(t, n.Name) && n.NewPinsMayAddPackages()
		if slices.Contains(outdated, n.Name) && !heldBackByPins {
			changes = append(changes, a.planRefresh(n.Name))
		}
	}
	return changes
}

func refreshChangeID(host string) string { return host + "/lists" }

func (a upgradeCheckArgs) planRefresh(host string) module.Change {
	return module.Change{
		ID: refreshChangeID(host), Host: host, Action: module.Update, Group: "lists", CacheOnly: true, Imperative: true,
		Summary: "refresh the package lists and download updates: another node has newer lists",
		Apply: func(ctx context.Context, t module.Target) error {
			return module.Untouched(a.refreshAndDownload(ctx, t, host))
		},
	}
}

// nodesWithOldLists returns the nodes whose package lists lack versions that another node's newer lists have.
func (a upgradeCheckArgs) nodesWithOldLists(nodes []packages.Node) []string {
	var hosts []string
	for _, l := range a.laggingPackages(nodes) {
		if l.OldLists {
			hosts = append(hosts, l.Node)
		}
	}
	return slices.Compact(hosts)
}

// refreshAndDownload fetches a node's package lists and updates, so that nothing is downloaded while the node is out
// of service.
func (a upgradeCheckArgs) refreshAndDownload(ctx context.Context, t module.Target, host string) error {
	// Once the run has chosen its exact versions, newer lists would not change what it installs. Pinned refers to that choice,
	// and not to apt pins. The choice is stored with the run, so an empty State is enough to look it up.
	runVersions := minorUpgrade.LimitToRunVersions(t, host, packages.State{}).Terms
	if runVersions.Pinned {
		return nil
	}
	if err := refreshLists(ctx, t, host, checkHeading); err != nil {
		return err
	}
	args := downloadArgs{MaxAge: packages.FreshLists, Hold: a.Hold, Repos: a.Repos, MinFreeRoot: a.MinFreeRoot}
	return args.download(ctx, t, host, checkHeading)
}

// recheck compares the nodes again after a refresh. The node that had the newest lists may now be behind, and is then
// refreshed too.
func (a upgradeCheckArgs) recheck(ctx context.Context, t module.Target) error {
	nodes, err := a.readNodePackages(ctx, t)
	if err != nil {
		return err
	}
	if overtaken := a.nodesWithOldLists(nodes); len(overtaken) > 0 {
		for _, host := range overtaken {
			if err := a.refreshAndDownload(ctx, t, host); err != nil {
				return err
			}
		}
		if nodes, err = a.readNodePackages(ctx, t); err != nil {
			return err
		}
	}
	if err := a.checkUpgrades(t, nodes); err != nil {
		return err
	}
	// The rest of the run installs exactly the versions that were compared.
	minorUpgrade.Pin(t, nodes...)
	return nil
}

// refreshPlanned reports whether an earlier task of the plan is expected to fetch the package lists of a host.
func refreshPlanned(t module.Target, host string) bool {
	return forecast.Of(t).On(host).Some(fetchesPackageLists)
}

// fetchesPackageLists reports whether a planned change is expected to fetch package lists.
func fetchesPackageLists(c forecast.Change) bool {
	// A download is Predicted for one of two reasons: it first fetches new lists, or it waits for new apt pins.
	downloadAwaitsLists := c.Does(forecast.Downloads) && c.Predicted != "" && c.Code != reasons.OutdatedPins

	// An earlier upgrade_check task, whose effect is forecast.Compares, may have planned a refresh. On a node that is already
	// upgraded, that refresh is only a precaution, and is not expected to happen.
	isRefreshByEarlierCheck := c.Does(forecast.Compares) && c.ID == refreshChangeID(c.Host)
	isOnlyPrecaution := c.Code == reasons.AlreadyUpgraded
	return downloadAwaitsLists || (isRefreshByEarlierCheck && !isOnlyPrecaution)
}

// awaitsAptPins reports whether the download on a host waits for new apt pins, which block versions that were
// rolled back.
func awaitsAptPins(t module.Target, host string) bool {
	return forecast.Of(t).On(host).Some(func(c forecast.Change) bool { return c.Code == reasons.OutdatedPins })
}
