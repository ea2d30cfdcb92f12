package upgrade

import (
	"context"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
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
// package versions, because guests cannot migrate to a node with older ones. It has four steps:
//
//  1. Read each node's packages, with apt's simulation of the upgrade.
//  2. Refresh the package lists of nodes that lag only because their lists are older.
//  3. Compare the simulated upgrades, and refuse if they differ in important packages.
//  4. Record the compared versions with minorUpgrade.Pin, so that the run installs exactly these.
//
// planUpgradeCheck is called for the plan, and again when the run reaches the task. Target.Performing is true only then.
//
// A lag is a package that would end up older on one node than on another. It is vital if it decides whether guests can migrate.
// The comparison becomes a later change if apt's view of the available versions is about to change:
//
//  1. An earlier task will refresh the package lists of some nodes. The other nodes may then need a refresh too.
//  2. Some nodes are outdated: their lists lack versions that another node has seen. They are refreshed first.
//  3. An earlier task will write new apt pins, which change the versions that are blocked after a rollback. No refresh is needed.

//go:embed upgrade_check.md
var upgradeCheckDoc string

const (
	checkModule  = "upgrade_check"
	checkHeading = "check the upgrade"
)

type upgradeCheckArgs struct {
	Different   []string `hcl:"allow_different,optional" doc:"Packages whose versions may differ between nodes." example:"[\"pve-manager\"]"`
	Hold        []string `hcl:"hold,optional" doc:"Packages that the upgrade holds."`
	Removals    []string `hcl:"allow_removals,optional" doc:"Exact names of packages that apt may remove."`
	Repos       []string `hcl:"allow_repositories,optional" doc:"Addresses of repositories that are not checked."`
	MinFreeRoot int      `hcl:"min_free_root,optional" default:"2048" min:"0" doc:"MiB that must be free on /, besides the download."`
	MinFreeBoot int      `hcl:"min_free_boot,optional" default:"200" min:"0" doc:"MiB that must be free on /boot."`
	OldKernels  bool     `hcl:"remove_old_kernels,optional" doc:"Whether the upgrade purges old kernels."`
	Final       bool     `hcl:"final,optional" doc:"Only warn about different installed versions, after the upgrade."`
}

// Traits implements traits.Declarer.
func (upgradeCheckArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 14, Effects: forecast.Compares, Guards: true}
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
		Purpose: module.Check,
	}, module.Funcs[upgradeCheckArgs, struct{}]{
		Probes: upgradeCheckProbes,
		Plan:   planUpgradeCheck,
	})
}

func upgradeCheckProbes(t module.Target, a upgradeCheckArgs) []module.Probe {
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
}

// planUpgradeCheck compares the nodes at once if their package lists are final. If lists or apt pins change first, it
// returns the necessary refreshes, followed by a change that compares the nodes afterwards.
func planUpgradeCheck(ctx context.Context, t module.Target, a upgradeCheckArgs) ([]module.Change, error) {
	if a.Final {
		a.compareInstalled(ctx, t)
		return nil, nil
	}
	nodes, err := a.readNodePackages(ctx, t)
	if err != nil {
		return nil, err
	}
	if changes := a.planDelayedComparison(t, nodes); len(changes) > 0 {
		return changes, nil
	}
	if err := a.checkUpgrades(t, nodes); err != nil {
		return nil, err
	}
	// Versions from old lists are not recorded: the later task "upgrade" refreshes those lists, and records its own result.
	hasOldLists := func(n packages.Node) bool { return n.ListAge > packages.FreshLists }
	if t.Performing() && !slices.ContainsFunc(nodes, hasOldLists) {
		minorUpgrade.Pin(t, nodes...)
	}
	return nil, nil
}

// checkProbes read a node's packages and its health, in this order.
var checkProbes = []transport.Command{packages.Probe(), gates.PreviewProbe}

// readNodePackages reads all hosts of the task in parallel.
func (a upgradeCheckArgs) readNodePackages(ctx context.Context, t module.Target) ([]packages.Node, error) {
	return iter.Mapper[inventory.Host, packages.Node]{MaxGoroutines: 64}.MapErr(t.Hosts(), func(h *inventory.Host) (packages.Node, error) {
		return a.readNodeForCheck(ctx, t, h.Name)
	})
}

// readNodeForCheck returns a node's packages as its upgrade will find them, and warns of the node's existing problems.
func (a upgradeCheckArgs) readNodeForCheck(ctx context.Context, t module.Target, host string) (packages.Node, error) {
	n := packages.Node{Name: host}
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return n, err
	}
	results, err := conn.Batch(ctx, checkProbes)
	if err != nil {
		return n, err
	}
	if n.State, err = packages.Read(results[0]); err != nil {
		return n, gates.RefuseUnread(host, fmt.Errorf("%s: %w", host, err))
	}
	if n.State, err = simulateHolds(ctx, t, host, n.State, a.Hold); err != nil {
		return n, err
	}
	n.State = afterHousekeeping(t, host, n.State)               // as if the planned cleanup had run
	n.State = minorUpgrade.LimitToRunVersions(t, host, n.State) // with any versions that this run has already recorded
	health, _ := frame.Split(results[1], gates.PreviewProbe)    // an unreadable result costs only a warning
	gates.WarnOfUnread(t, host, n.NotUnderstood)
	warnOfOldProblems(ctx, t, host, gates.ParseBaseline(health))
	return n, nil
}

// warnOfOldProblems warns about existing problems that will not prevent the node's return to service. On a drained
// node, only the problems in the baseline count.
func warnOfOldProblems(ctx context.Context, t module.Target, host string, present gates.Baseline) {
	found := present.Findings(host)
	if len(found) == 0 || t.Performing() {
		return
	}
	name := func(f pve.Finding) string { return f.Problem().Name() }
	if mayBeDrained(ctx, t, host) {
		answers, _ := members.Answers(ctx, t, host, frame.Command(0, baselineRead)) // without a readable baseline, no problem counts as old
		old := lists.Map(storedBaseline(answers).Findings(host), name)
		found = lists.Filter(found, func(f pve.Finding) bool { return slices.Contains(old, name(f)) })
	}
	if len(found) > 0 {
		t.Warn(host, fmt.Sprintf("%s: this problem exists before the drain, so it will not prevent the node's return to service (%s)",
			strings.Join(lists.Map(found, func(f pve.Finding) string { return f.Saw }), "; "), strings.Join(lists.Map(found, name), ", ")))
	}
}

// checkUpgrades refuses an upgrade that would fail on a node or leave the nodes with different versions. During
// planning, the task upgrade reports the objections for each node itself.
func (a upgradeCheckArgs) checkUpgrades(t module.Target, nodes []packages.Node) error {
	if t.Performing() {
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
		if t.Performing() && !alreadyInstalling && !n.Upgrade.Nothing() {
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
	known := lists.Filter(nodes, func(n packages.Node) bool { return n.IsNode() && n.Unknown == "" })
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
	return module.Refusals{module.WithOverride(&module.Refusal{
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

// compareInstalled is the module upgrade_check with final = true, which runs after all nodes are upgraded. It records
// the packages whose versions differ between the nodes, and warns unless they are held or allowed to differ. It never
// fails the run, because the work is already done.
func (a upgradeCheckArgs) compareInstalled(ctx context.Context, t module.Target) {
	if !t.Performing() {
		return
	}
	nodes := iter.Mapper[inventory.Host, packages.Node]{MaxGoroutines: 64}.Map(t.Hosts(), func(h *inventory.Host) packages.Node {
		s, err := readInstalledVersions(ctx, t, h.Name)
		if err != nil {
			t.Warn(h.Name, "cannot compare the node's package versions: "+err.Error())
		}
		return packages.Node{Name: h.Name, State: s}
	})
	differ := packages.Differences(nodes, nil)
	// Skip a package if a node still has a version that a rollback has blocked. Another upgrade would not remove that
	// difference, and pxrun status shows it.
	maps.DeleteFunc(differ, func(name, _ string) bool {
		return slices.ContainsFunc(nodes, func(n packages.Node) bool { return n.Boot.Rejected.Has(name, n.Versions[name]) })
	})
	t.Record("", module.VersionCheck{Final: true, Differ: differ})
	exempt := slices.Concat(a.Different, a.Hold)
	for _, n := range nodes {
		exempt = append(exempt, n.Held...)
	}
	names := lists.Without(slices.Sorted(maps.Keys(differ)), exempt...)
	if len(names) > 0 {
		t.Warn("", fmt.Sprintf("the nodes have different versions of %s, such as %s (%s): upgrade again, or list the packages in allow_different",
			packages.Count(len(names)), names[0], differ[names[0]]))
	}
}

// readInstalledVersions reads a host's versions, holds and blocked versions, without asking apt for updates.
func readInstalledVersions(ctx context.Context, t module.Target, host string) (packages.State, error) {
	r, err := members.Try(ctx, t, host, packages.VersionsProbe())
	if err != nil {
		return packages.State{}, err
	}
	s, err := packages.ReadVersions(r)
	return s, gates.RefuseUnread(host, err)
}
