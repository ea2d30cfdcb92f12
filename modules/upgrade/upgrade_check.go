package upgrade

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// The module upgrade_check runs before the first node is drained. It checks that all nodes would end up with the same
// package versions, because guests cannot migrate to a node with older ones. If a node only lags because its package
// lists are older, the module refreshes them. It then fixes the compared versions for the rest of the run
// (minorUpgrade.Pin).

//go:embed upgrade_check.md
var upgradeCheckDoc string

const (
	checkModule = "upgrade_check"
	checkGate   = "check the upgrade"
)

type upgradeCheckArgs struct {
	Different   []string `hcl:"allow_different,optional" doc:"Packages that may have different versions on different nodes after the upgrade." example:"[\"pve-manager\"]"`
	Hold        []string `hcl:"hold,optional" doc:"Packages to keep at their installed version. See the upgrade module."`
	Removals    []string `hcl:"allow_removals,optional" doc:"Packages that the upgrade may remove. See the upgrade module."`
	Repos       []string `hcl:"allow_repositories,optional" doc:"Addresses of repositories that are not checked. See the upgrade module."`
	MinFreeRoot int      `hcl:"min_free_root,optional" default:"2048" min:"0" doc:"MiB that must be free on /. See the upgrade module."`
	MinFreeBoot int      `hcl:"min_free_boot,optional" default:"200" min:"0" doc:"MiB that must be free on /boot. See the upgrade module."`
	OldKernels  bool     `hcl:"remove_old_kernels,optional" doc:"Whether old kernels are purged before the upgrade. See the upgrade module."`
	Final       bool     `hcl:"final,optional" doc:"Set this if the task runs after the upgrade. The task then only compares the nodes' installed versions and warns if they differ."`
}

// Traits implements traits.Declarer.
func (upgradeCheckArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 2, Effects: forecast.Compares, Guards: true}
}

func (a upgradeCheckArgs) limits() packages.Limits {
	return upgradeArgs{
		Hold: a.Hold, Removals: a.Removals, Repos: a.Repos, OldKernels: a.OldKernels,
		MinFreeRoot: a.MinFreeRoot, MinFreeBoot: a.MinFreeBoot,
	}.limits()
}

func upgradeCheck() module.Module {
	return module.Define(module.Spec{
		Name: checkModule, Summary: "Check that all nodes can be upgraded to the same versions", Doc: upgradeCheckDoc, Scope: module.PerCluster,
		ExplicitFacts: true,
		Purpose:       module.Check,
	}, module.Funcs[upgradeCheckArgs, struct{}]{
		Probes: func(t module.Target, a upgradeCheckArgs) []module.Probe {
			if a.Final {
				return nil
			}
			var list []module.Probe
			for _, h := range t.Hosts() {
				for _, c := range checkProbes {
					list = append(list, module.Probe{Host: h.Name, Command: c})
				}
			}
			return list
		},
		Plan: planUpgradeCheck,
	})
}

// planUpgradeCheck compares the nodes at once if their package lists are final. If lists or apt pins change first, it
// returns the necessary refreshes, followed by a change that compares the nodes afterwards.
func planUpgradeCheck(ctx context.Context, t module.Target, a upgradeCheckArgs) ([]module.Change, error) {
	if a.Final {
		a.compareInstalled(ctx, t)
		return nil, nil
	}
	nodes, err := readNodePackages(ctx, t)
	if err != nil {
		return nil, err
	}
	if changes := a.planDelayedComparison(t, nodes); len(changes) > 0 {
		return changes, nil
	}
	if err := a.checkUpgrades(t, nodes); err != nil {
		return nil, err
	}
	// A real run fixes the versions that were just compared, for all nodes at once. The task upgrade handles older lists.
	hasOldLists := func(n packages.Node) bool { return n.ListAge > freshLists }
	if module.Performing(t) && !slices.ContainsFunc(nodes, hasOldLists) {
		minorUpgrade.Pin(t, nodes...)
	}
	return nil, nil
}

// planDelayedComparison returns any refreshes and then the comparison, or nothing if the nodes can be compared now.
func (a upgradeCheckArgs) planDelayedComparison(t module.Target, nodes []packages.Node) []module.Change {
	compareLater := module.Change{
		ID: "versions", Action: module.Run, Imperative: true, Asks: true,
		Summary: "check that all nodes can be upgraded to the same versions", Predicted: "package lists are fetched first",
		Apply: func(ctx context.Context, t module.Target) error { return module.Untouched(a.recheck(ctx, t)) },
	}
	outdated := a.nodesWithOldLists(nodes)
	fetching := slices.DeleteFunc(slices.Clone(nodes), func(n packages.Node) bool { return !refreshPlanned(t, n.Name) })
	if len(fetching) > 0 {
		return append(a.forecastRefreshes(t, nodes, fetching, outdated), compareLater)
	}
	var changes []module.Change
	for _, n := range nodes {
		behindByPins := pinsPlanned(t, n.Name) && n.MayOfferMore() // the node may catch up without new lists
		if slices.Contains(outdated, n.Name) && !behindByPins {
			changes = append(changes, a.planRefresh(n.Name))
		}
	}
	if len(changes) > 0 {
		return append(changes, compareLater)
	}
	if slices.ContainsFunc(nodes, func(n packages.Node) bool { return pinsPlanned(t, n.Name) }) {
		compareLater.Predicted = blockedVersionsFirst
		compareLater.Code = reasons.OutdatedPins
		return []module.Change{compareLater}
	}
	return nil
}

// forecastRefreshes handles a plan in which an earlier task refreshes the nodes in fetching. Those may find newer
// packages, so each other node gets a conditional refresh.
func (a upgradeCheckArgs) forecastRefreshes(t module.Target, nodes, fetching []packages.Node, outdated []string) (changes []module.Change) {
	for _, n := range nodes {
		if refreshPlanned(t, n.Name) {
			continue
		}
		c := a.planRefresh(n.Name)
		c.Predicted = "only if the other nodes find newer packages"
		upgradedBeforeOthers := slices.ContainsFunc(fetching, n.Ahead)
		if upgradedBeforeOthers && !slices.Contains(outdated, n.Name) {
			c.Predicted = upgradedAlready
			c.Code = reasons.AlreadyUpgraded
		}
		changes = append(changes, c)
	}
	return changes
}

func (a upgradeCheckArgs) planRefresh(host string) module.Change {
	return module.Change{
		ID: host + "/lists", Host: host, Action: module.Update, Group: "lists", CacheOnly: true, Imperative: true,
		Summary: "refresh the package lists and download updates: another node has newer lists",
		Apply: func(ctx context.Context, t module.Target) error {
			return module.Untouched(a.refreshAndDownload(ctx, t, host))
		},
	}
}

var checkProbes = []transport.Command{packages.Probe(), gates.PreviewProbe}

// readNodePackages reads all hosts of the task at once. A plan also warns of what is wrong with them already.
func readNodePackages(ctx context.Context, t module.Target) ([]packages.Node, error) {
	return iter.Mapper[inventory.Host, packages.Node]{MaxGoroutines: 64}.MapErr(t.Hosts(), func(h *inventory.Host) (packages.Node, error) {
		n := packages.Node{Name: h.Name}
		conn, err := t.Conn(ctx, h.Name)
		if err != nil {
			return n, err
		}
		r, err := conn.Batch(ctx, checkProbes)
		if err != nil {
			return n, err
		}
		if n.State, err = packages.Read(r[0]); err != nil {
			return n, gates.RefuseUnread(h.Name, fmt.Errorf("%s: %w", h.Name, err))
		}
		// Take into account the planned cleanup, and the versions that this run has already fixed.
		n.State = minorUpgrade.Bind(t, h.Name, afterHousekeeping(t, h.Name, n.State))
		preview, _ := frame.Split(r[1]) // it only adds a warning
		gates.WarnOfUnread(t, h.Name, n.NotUnderstood)
		warnOfOldProblems(ctx, t, h.Name, gates.ParseBaseline(preview))
		return n, nil
	})
}

// warnOfOldProblems warns about existing problems that will not prevent the node's return to service. On a drained
// node, only the problems in the baseline count.
func warnOfOldProblems(ctx context.Context, t module.Target, host string, found gates.Baseline) {
	if len(found.Problems()) == 0 || module.Performing(t) {
		return
	}
	if mayBeDrained(ctx, t, host) {
		result, _ := members.Try(ctx, t, host, transport.Command{Script: frame.Script(baselineRead)})
		answers, _ := frame.Split(result) // an unread record excuses nothing
		found = found.Within(storedBaseline(answers))
	}
	if known := found.Problems(); len(known) > 0 {
		t.Warn(host, fmt.Sprintf("%s: this problem exists before the drain, so it will not prevent the node's return to service (%s)",
			strings.Join(known, "; "), strings.Join(found.Names(host), ", ")))
	}
}

// freshLists is the default of max_age.
const freshLists = packages.FreshLists

// upgradedAlready marks a refresh that is not expected: the others only catch up with the node. No upgrade is planned for it.
const upgradedAlready = "the node is already upgraded; if other nodes find even newer packages, you must create a new plan"

// refreshPlanned reports whether an earlier task of the plan is expected to fetch the package lists of a host.
func refreshPlanned(t module.Target, host string) bool {
	return forecast.Of(t).On(host).Some(refreshes)
}

// refreshes reports whether a change is expected to fetch package lists. New pins need none.
func refreshes(c forecast.Change) bool {
	fetches := c.Does(forecast.Downloads) && c.Predicted != "" && c.Code != reasons.OutdatedPins
	catchesUp := c.Does(forecast.Compares) && c.ID == c.Host+"/lists" && c.Code != reasons.AlreadyUpgraded
	return fetches || catchesUp
}

// pinsPlanned reports whether the download on a host waits for new apt pins, which block versions that were
// rolled back.
func pinsPlanned(t module.Target, host string) bool {
	return forecast.Of(t).On(host).Some(func(c forecast.Change) bool { return c.Code == reasons.OutdatedPins })
}

// laggingPackages returns the packages that would be older on one node than on another. It skips nodes on which apt
// cannot simulate the upgrade.
func (a upgradeCheckArgs) laggingPackages(nodes []packages.Node) []packages.Lag {
	known := slices.DeleteFunc(slices.Clone(nodes), func(n packages.Node) bool { return !n.IsNode() || n.Unknown != "" })
	return packages.Lags(known, slices.Concat(a.Different, a.Hold))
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
	versionsAreFixed := minorUpgrade.Bind(t, host, packages.State{}).Terms.Pinned
	if versionsAreFixed { // newer lists would not change what this run installs
		return nil
	}
	if err := refreshLists(ctx, t, host, checkGate); err != nil {
		return err
	}
	return downloadArgs{MaxAge: freshLists, Hold: a.Hold, Repos: a.Repos, MinFreeRoot: a.MinFreeRoot}.download(ctx, t, host, checkGate)
}

// recheck compares the nodes again after a refresh. The node that had the newest lists may now be behind, and is then
// refreshed too.
func (a upgradeCheckArgs) recheck(ctx context.Context, t module.Target) error {
	nodes, err := readNodePackages(ctx, t)
	if err != nil {
		return err
	}
	if overtaken := a.nodesWithOldLists(nodes); len(overtaken) > 0 {
		for _, host := range overtaken {
			if err := a.refreshAndDownload(ctx, t, host); err != nil {
				return err
			}
		}
		if nodes, err = readNodePackages(ctx, t); err != nil {
			return err
		}
	}
	if err := a.checkUpgrades(t, nodes); err != nil {
		return err
	}
	minorUpgrade.Pin(t, nodes...)
	return nil
}

// checkUpgrades refuses an upgrade that would fail on a node or leave the nodes with different versions. During
// planning, the task upgrade reports the objections for each node itself.
func (a upgradeCheckArgs) checkUpgrades(t module.Target, nodes []packages.Node) error {
	if module.Performing(t) {
		t.Record("", module.VersionCheck{Differ: packages.Differences(nodes, a.Hold)})
	}
	if !slices.ContainsFunc(nodes, func(n packages.Node) bool { return !n.Upgrade.Nothing() }) {
		return nil
	}
	var rs module.Refusals
	lags := a.laggingPackages(nodes)
	for _, n := range nodes {
		if _, running := n.Running(Job); module.Performing(t) && !running && !n.Upgrade.Nothing() {
			rs = append(rs, refused(n.Name, checkGate, n.Objections(a.limits()))...)
		}
		rs = append(rs, lagRefusals(n.Name, lags)...)
		minor := slices.DeleteFunc(slices.Clone(lags), func(l packages.Lag) bool { return l.Node != n.Name || l.Vital })
		if len(minor) > 0 {
			t.Warn(n.Name, fmt.Sprintf("%s will be older than on other nodes, such as %s: compare their repositories", packages.Count(len(minor)), minor[0]))
		}
	}
	return asError(rs)
}

// lagRefusals is one refusal with all vital packages that would stay behind on a node, or none. A package is vital
// if its version decides whether guests can migrate.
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
		Host: node, Gate: checkGate, Saw: "the node would end up with " + strings.Join(saw, ", "),
		Want: "the same versions on all nodes, because guests cannot migrate to a node with older versions",
		Look: "apt-cache policy " + names[0],
		Fix:  "give all nodes the same repositories and pins, then run apt-get update",
	}, permit.List("allow_different", names...))}
}
