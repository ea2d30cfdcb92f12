package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// This file has the verdict of the module upgrade_check. It compares apt's simulated upgrades (Node.Upgrade) of all nodes.
//
// A lag is a package that would end up older on one node than on another. It is vital if the package's version decides
// whether guests can migrate. A vital lag is refused, and any other lag gets a warning. An objection is a reason why one
// node's upgrade would fail, such as a full disk. module.Performing is true in the run, and false in the plan.

// checkUpgrades refuses an upgrade that would fail on a node or leave the nodes with different versions. During
// planning, the task upgrade reports the objections for each node itself.
func (a upgradeCheckArgs) checkUpgrades(t module.Target, nodes []packages.Node) error {
	if module.Performing(t) {
		t.Record("", module.VersionCheck{Differ: packages.Differences(nodes, a.Hold)})
	}
	hasUpdates := func(n packages.Node) bool { return !n.Upgrade.Nothing() }
	if !slices.ContainsFunc(nodes, hasUpdates) {
		return nil
	}
	var rs module.Refusals
	lags := a.laggingPackages(nodes)
	for _, n := range nodes {
		_, alreadyInstalling := n.Running(Job)
		if module.Performing(t) && !alreadyInstalling && !n.Upgrade.Nothing() {
			rs = append(rs, refused(n.Name, checkHeading, n.Objections(a.limits()))...)
		}
		rs = append(rs, lagRefusals(n.Name, lags)...)
		warnOfHarmlessLags(t, n.Name, lags)
	}
	return asError(rs)
}

// laggingPackages returns the packages that would be older on one node than on another. It skips nodes on which apt
// cannot simulate the upgrade.
func (a upgradeCheckArgs) laggingPackages(nodes []packages.Node) []packages.Lag {
	known := slices.DeleteFunc(slices.Clone(nodes), func(n packages.Node) bool { return !n.IsNode() || n.Unknown != "" })
	return packages.Lags(known, a.Different)
}

// lagRefusals returns one refusal that lists all vital lags of a node, or nothing.
func lagRefusals(node string, lags []packages.Lag) module.Refusals {
	var saw, names []string
	for _, l := range lags {
		if l.Node == node && l.Vital {
			saw, names = append(saw, l.String()), append(names, l.Package)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return module.Refusals{permit.With(&module.Refusal{
		Host: node, Gate: checkHeading, Saw: "the node would end up with " + strings.Join(saw, ", "),
		Want: "the same versions on all nodes, because guests cannot migrate to a node with older versions",
		Look: "apt-cache policy " + names[0],
		Fix:  "give all nodes the same repositories and pins, then run apt-get update",
	}, permit.List("allow_different", names...))}
}

func warnOfHarmlessLags(t module.Target, node string, lags []packages.Lag) {
	harmless := lists.Filter(lags, func(l packages.Lag) bool { return l.Node == node && !l.Vital })
	if len(harmless) > 0 {
		t.Warn(node, fmt.Sprintf("%s will be older than on other nodes, such as %s: compare their repositories",
			packages.Count(len(harmless)), harmless[0]))
	}
}
