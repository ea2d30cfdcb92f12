package upgrade

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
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
// package versions, because guests cannot migrate to a node with older ones. It has four steps:
//
//  1. Read each node's packages, with apt's simulation of the upgrade.
//  2. Refresh the package lists of nodes that lag only because their lists are older (upgrade_check_refresh.go).
//  3. Compare the simulated upgrades, and refuse if they differ in important packages (upgrade_check_compare.go).
//  4. Record the compared versions with minorUpgrade.Pin, so that the run installs exactly these.
//
// planUpgradeCheck is called for the plan, and again when the run reaches the task. module.Performing is true only then.

//go:embed upgrade_check.md
var upgradeCheckDoc string

const (
	checkModule  = "upgrade_check"
	checkHeading = "check the upgrade"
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
	if module.Performing(t) && !slices.ContainsFunc(nodes, hasOldLists) {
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
	health, _ := frame.Split(results[1])                        // an unreadable result costs only a warning
	gates.WarnOfUnread(t, host, n.NotUnderstood)
	warnOfOldProblems(ctx, t, host, gates.ParseBaseline(health))
	return n, nil
}

// warnOfOldProblems warns about existing problems that will not prevent the node's return to service. On a drained
// node, only the problems in the baseline count.
func warnOfOldProblems(ctx context.Context, t module.Target, host string, found gates.Baseline) {
	if len(found.Problems()) == 0 || module.Performing(t) {
		return
	}
	if mayBeDrained(ctx, t, host) {
		result, _ := members.Try(ctx, t, host, transport.Command{Script: frame.Script(baselineRead)})
		answers, _ := frame.Split(result) // without a readable baseline, no problem counts as old
		found = found.Within(storedBaseline(answers))
	}
	if known := found.Problems(); len(known) > 0 {
		t.Warn(host, fmt.Sprintf("%s: this problem exists before the drain, so it will not prevent the node's return to service (%s)",
			strings.Join(known, "; "), strings.Join(found.Names(host), ", ")))
	}
}
